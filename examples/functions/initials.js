// The initials of a name:  initials("Ada King Lovelace") is "AKL".
export default function (name) {
  const words = name.match(/\p{L}+/gu);
  if (!words) {
    throw new Error(`there is no letter in "${name}"`);
  }
  return words.map(([first]) => first.toUpperCase()).join("");
}
