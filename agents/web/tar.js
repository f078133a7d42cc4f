// Packs a file as a tar archive, which is how the API copies files into a container.

const blockBytes = 512;

/** @param {File} file */
function header({name, size, lastModified}) {
  const [block, encoder] = [new Uint8Array(blockBytes), new TextEncoder()];
  if (encoder.encode(name).length > 100) throw new Error(`The name ${name} is longer than 100 bytes. Rename the file.`);
  if (size >= 8 ** 11) throw new Error(`${name} has 8 GiB or more. Copy it with 'godwit job cp'.`);
  /**
   * @param {number} value
   * @param {number} width
   */
  const octal = (value, width) => `${value.toString(8).padStart(width - 1, "0")}\0`;
  const time = Math.max(0, Math.floor(lastModified / 1000));
  // Mode, owner, group, size and time; then blanks for the checksum, and the type of a regular file.
  const fields = `${octal(0o644, 8)}${octal(0, 8).repeat(2)}${octal(size, 12)}${octal(time, 12)}${" ".repeat(8)}0`;
  block.set(encoder.encode(name));
  block.set(encoder.encode(fields), 100);
  block.set(encoder.encode("ustar\x0000"), 257);
  const checksum = block.reduce((sum, byte) => sum + byte, 0);
  block.set(encoder.encode(octal(checksum, 7)), 148);
  return block;
}

/** @param {File} file */
export const tarOf = (file) =>
  new Blob([header(file), file, new Uint8Array((-file.size & (blockBytes - 1)) + 2 * blockBytes)]);
