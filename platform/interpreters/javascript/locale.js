// QuickJS has no `Intl`, and ignores the locale and the options of these methods. An error is better than a wrong format.

function refuseArguments(type, name, acceptedCount) {
  const method = type.prototype[name];
  function checked(...values) {
    if (values.slice(acceptedCount).some((value) => value !== undefined)) {
      throw new RangeError(`${name} cannot follow a locale or options, because there is no Intl`);
    }
    return method.apply(this, values);
  }
  Object.defineProperty(type.prototype, name, { value: checked, writable: true, configurable: true });
}

for (const type of [Number, BigInt, Date]) refuseArguments(type, "toLocaleString", 0);
for (const name of ["toLocaleDateString", "toLocaleTimeString"]) refuseArguments(Date, name, 0);
// Libraries name a locale only to get the same order everywhere, and they do get that.
refuseArguments(String, "localeCompare", 2);
