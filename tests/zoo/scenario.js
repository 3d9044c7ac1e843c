// The scenario of scenario.toml, for k6.
import { check, sleep } from "k6";
import http from "k6/http";

const { URL: url, USERS: users, SECONDS: seconds, THINK: think } = __ENV;
const target = Number(users);
const stages = [{ duration: "1s", target }, { duration: `${seconds - 1}s`, target }];
export const options = { scenarios: { shopper: { executor: "ramping-vus", startVUs: 0, stages, gracefulStop: "0s" } } };

const pause = () => think > 0 && sleep(think * (1 + 2 * Math.random()));

export default function () {
  const headers = { "content-type": "application/json" };
  const item = http.post(`${url}/items`, `{"sku": "${crypto.randomUUID()}"}`, { headers }).json("id");
  pause();
  // http.url keeps k6 from storing a time series for every item.
  check(http.get(http.url`${url}/items/${item}`), { same: (response) => response.json("id") === item });
  pause();
  http.del(http.url`${url}/items/${item}`);
  pause();
}

export function handleSummary({ metrics }) {
  const failed = metrics.http_req_failed.values.passes + metrics.checks.values.fails;
  return { stdout: JSON.stringify({ requests: metrics.http_reqs.values.count, failed }) };
}
