/** Keys and values. Each character is one byte, so that strings compare as the server's keys do. */
export type Bytes = string;

export const fromBase64 = (encoded = ""): Bytes => atob(encoded);
export const toBase64 = (bytes: Bytes): string => btoa(bytes);

export function encodeUtf8(text: string): Bytes {
  return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
}

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Undefined if the bytes are not UTF-8. */
export function decodeUtf8(bytes: Bytes): string | undefined {
  if (!/[\x80-\xff]/.test(bytes)) return bytes;
  try {
    return strictUtf8.decode(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)));
  } catch {
    return undefined;
  }
}

export function toHex(bytes: Bytes, separator = " "): string {
  return Array.from(bytes, (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join(separator);
}

/** Ignores white space. Undefined unless the rest is pairs of hexadecimal digits. */
export function fromHex(text: string): Bytes | undefined {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 !== 0 || /[^0-9a-f]/i.test(digits)) return undefined;
  return digits.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16)));
}

const SPECIAL = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -[\]-~]|^ | $/g;

/** Characters that are drawn as nothing or as white space. U+2800 is the empty Braille pattern. */
export const INVISIBLE = /[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]/u;

/** One line, with `\xNN` for what is invisible, a blank at either end or not UTF-8, and `\\` for a backslash. */
export function escapeBytes(bytes: Bytes): string {
  return bytes.replace(SPECIAL, (sequence) => {
    if (sequence === "\\") return "\\\\";
    const character = decodeUtf8(sequence);
    return character === undefined || INVISIBLE.test(character) ? "\\x" + toHex(sequence, "\\x") : character;
  });
}

/** The inverse of escapeBytes. A backslash that begins no escape stands for itself. */
export function unescapeBytes(text: string): Bytes {
  return encodeUtf8(text).replace(/\\(?:\\|x([0-9a-f]{2}))/gi, (_, digits?: string) =>
    digits === undefined ? "\\" : String.fromCharCode(parseInt(digits, 16)),
  );
}

/** For names, which could otherwise hide characters or reverse the text around them. */
export const escapeText = (text: string): string => escapeBytes(encodeUtf8(text));

const CRC_TABLE = Int32Array.from({ length: 256 }, (_, crc) => {
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  return crc;
});

/** In hexadecimal, as gzip computes it. The browser's own digests are missing on a page that is served over http. */
export function crc32(bytes: Bytes): string {
  let crc = -1;
  for (let at = 0; at < bytes.length; at++) crc = (crc >>> 8) ^ (CRC_TABLE[(crc ^ bytes.charCodeAt(at)) & 0xff] ?? 0);
  return (~crc >>> 0).toString(16).padStart(8, "0");
}
