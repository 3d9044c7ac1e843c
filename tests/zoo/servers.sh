# shellcheck shell=bash
# The servers of the zoo: how each is started, in its default configuration, on a loopback port. Sourced by the scripts beside it.

apps="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/apps"
zoo="${TALLY_ZOO:-$HOME/.cache/tally-zoo}"
export PATH="$zoo/k6/bin:$zoo/nodejs/bin:$zoo/debian/usr/bin:$zoo/debian/usr/sbin:$PATH:/usr/sbin"
export LD_LIBRARY_PATH="$zoo/debian/usr/lib/$HOSTTYPE-linux-gnu${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"
export NODE_PATH="$zoo/node/node_modules" PYTHONDONTWRITEBYTECODE=1

servers=(gunicorn-sync gunicorn-threads uvicorn node-http1 node-http2 node-http2-tls node-http2-small node-cluster apache nginx nginx-http2 grpcio grpc-js victoria-metrics)

# installed NAME
installed() {
  case "$1" in
    gunicorn-* | uvicorn | grpcio) [ -e "$zoo/python/requirements.txt" ] && "$zoo/python/bin/python" -c '' ;;
    node-http2-tls) node --version && openssl version ;;
    node-*) node --version ;;
    grpc-js) node -e 'require("@grpc/grpc-js"); require("@grpc/reflection")' ;;
    apache) apache2 -v ;;
    nginx*) nginx -v ;;
    victoria-metrics) victoria-metrics -version ;;
    *)
      echo "error: there is no server \`$1\`, only ${servers[*]}" >&3
      exit 2
      ;;
  esac 3>&2 >/dev/null 2>&1
}

# serve NAME PORT FOLDER: becomes the server. FOLDER is empty, and its own.
serve() {
  local port="$2" folder="$3" modules protocol=""
  cd "$folder" || exit 1
  export HOME="$folder" PYTHONPATH="$apps"
  case "$1" in
    gunicorn-sync) exec "$zoo/python/bin/gunicorn" --bind "127.0.0.1:$port" hello:wsgi ;;
    gunicorn-threads) exec "$zoo/python/bin/gunicorn" --bind "127.0.0.1:$port" --threads 4 hello:wsgi ;;
    uvicorn) exec "$zoo/python/bin/uvicorn" --host 127.0.0.1 --port "$port" hello:asgi ;;
    node-http2-tls)
      openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=zoo -addext subjectAltName=IP:127.0.0.1 || exit 1
      exec node "$apps/hello.js" http2-tls "$port"
      ;;
    node-*) exec node "$apps/hello.js" "${1#node-}" "$port" ;;
    grpcio)
      "$zoo/python/bin/python" -m grpc_tools.protoc -I "$apps" --python_out . --grpc_python_out . greeter.proto || exit 1
      PYTHONPATH="$folder" exec "$zoo/python/bin/python" "$apps/greeter.py" "$port"
      ;;
    grpc-js) exec node "$apps/greeter.js" "$port" ;;
    apache)
      modules="$(dirname "$(command -v apache2)")/../lib/apache2/modules"
      echo hello >hello
      chmod a+rx . && chmod a+r hello
      cat >httpd.conf <<END
LoadModule mpm_prefork_module $modules/mod_mpm_prefork.so
LoadModule authz_core_module $modules/mod_authz_core.so
Listen 127.0.0.1:$port
ServerName localhost
User #65534
Group #65534
PidFile httpd.pid
ErrorLog error.log
DocumentRoot $folder
END
      # It stops by signalling its process group.
      exec setsid apache2 -d "$folder" -f httpd.conf -DFOREGROUND
      ;;
    nginx*)
      [ "$1" = nginx ] || protocol=http2
      cat >nginx.conf <<END
daemon off;
pid nginx.pid;
events { worker_connections 8192; }
http {
  access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server { listen 127.0.0.1:$port $protocol; ${NGINX_DIRECTIVES:-} return 200 hello; }
}
END
      exec nginx -e stderr -p "$folder" -c nginx.conf
      ;;
    victoria-metrics) exec victoria-metrics -httpListenAddr "127.0.0.1:$port" -storageDataPath data ;;
  esac
}

# start NAME FOLDER: starts a server and waits until it listens. Sets `port`, `server` (its process), `url`, and `flags` for
# `tally load`.
# shellcheck disable=SC2034 # for the caller
start() {
  local tries
  port="$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')"
  mkdir -p "$2"
  (serve "$1" "$port" "$2") >"$2.log" 2>&1 &
  server=$!
  url="http://127.0.0.1:$port/hello" flags=(--check "status == 200 && body contains 'hello'")
  case "$1" in
    node-http2 | node-http2-small | nginx-http2) flags+=(--http2) ;;
    node-http2-tls) url="https://127.0.0.1:$port/hello" flags+=(--http2 --cacert "$2/cert.pem") ;;
    victoria-metrics) url="http://127.0.0.1:$port/health" flags=(--check 'status == 200') ;;
    # By reflection. The reply also has a Timestamp, and an Any of a type that the server does not describe.
    grpc*)
      url="grpc://127.0.0.1:$port/zoo.Greeter/Greet"
      flags=(-d '{"name": "zoo", "detailed": true}' --check "json('$.text') contains 'hello zoo' && json('$.at') == '2020-01-01T00:00:00Z'")
      ;;
  esac
  for ((tries = 0; tries < 1200; tries++)); do
    (: <>"/dev/tcp/127.0.0.1/$port") 2>/dev/null && return 0
    kill -0 "$server" 2>/dev/null || break
    sleep 0.1
  done
  echo "error: $1 did not start:" >&2
  cat "$2.log" >&2
  return 1
}

stop() {
  [ -z "${server:-}" ] || { kill "$server" && wait "$server"; } 2>/dev/null || true
  server=""
}
