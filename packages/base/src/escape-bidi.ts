/**
 * Replaces the characters that change the direction of text by escapes such as `\u202e`. With them, a user's text could reorder the rest of its line
 * in a terminal. JSON keeps its meaning, so all output of a program can pass through this.
 */
export const escapeBidi = (text: string): string =>
  text.replace(/\p{Bidi_Control}/gu, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
