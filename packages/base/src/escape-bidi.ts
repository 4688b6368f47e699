/**
 * Replaces Unicode characters that change the text direction with escapes such as `\u202e`. Otherwise text from a user
 * could reorder the rest of its line in a terminal. The escapes do not change the meaning of JSON, so all output of a
 * program can pass through this function.
 */
export const escapeBidi = (text: string): string =>
  text.replace(/\p{Bidi_Control}/gu, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
