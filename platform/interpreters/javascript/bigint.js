// QuickJS's `BigInt.asUintN` keeps the sign if the number fills its last limb. ECMA-262 asks for the value modulo 2^bits.
const signed = BigInt.asUintN;

BigInt.asUintN = function asUintN(bits, value) {
  const result = signed(bits, value);
  return result < 0n ? result + (1n << BigInt(Math.trunc(bits))) : result;
};
