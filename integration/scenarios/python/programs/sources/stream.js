// Appends to a stream that stays open.
const out = require("node:fs").createWriteStream("keys.txt", { flags: "a" });
function step(i) {
  if (i === 300) return out.end();
  const key = require("node:crypto").pbkdf2Sync(`${i}`, "salt", 1500, 16, "sha512");
  out.write(`${i} ${key.toString("hex")}\n`, () => step(i + 1));
}
step(0);
