/**
 * Removes the location of the backup target and all secrets from an error message, because every caller of the
 * cluster's API can read that message. Called by `backup-process.ts`.
 */

import type { BackupSection } from '@quorate/config'

/** Maximum length of a message. The records of all servers, with their messages, must fit into one metric. */
const MAX_CHARACTERS = 300

/**
 * Matches URLs, absolute paths and IP addresses. System errors can reveal the target in forms that the configuration
 * does not contain, such as the real path behind a link or the address of a host name.
 */
const PLACES =
  /\b[a-z][a-z\d]*:\/\/[^\s'"]*[^\s'":,.)]|(?<![\w…>])(?:[A-Z]:\\|\/)[^\s'"]*[^\s'":,.)]|\b\d+(?:\.\d+){3}(?::\d+)?|[\da-f[]*:[\da-f:]*:[\da-f]+\]?(?::\d+)?/gi

/**
 * Returns the message with the target and the secrets replaced by placeholders.
 *
 * @param read - further secrets to hide, such as those that were read from files
 */
export function hideTarget(message: string, section: BackupSection, read: readonly string[] = []): string {
  const { target, s3Endpoint } = section
  const [, bucket, prefix] = /^s3:\/\/([^/]*)\/*(.*?)\/*$/s.exec(target) ?? []
  const host = URL.parse(s3Endpoint.includes('://') ? s3Endpoint : `https://${s3Endpoint}`)?.hostname
  const words: readonly (readonly [string | undefined, string])[] = [
    [target.replace(/\/+$/, ''), '<target>'],
    ...[bucket, prefix, s3Endpoint, host].map((part) => [part, '…'] as const),
    [section.passwordFile, '<password_file>'],
    [section.identityFile, '<identity_file>'],
    [section.s3AccessKeyIdFile, '<s3_access_key_id_file>'],
    [section.s3SecretAccessKeyFile, '<s3_secret_access_key_file>'],
    ...[section.password, section.s3AccessKeyId, section.s3SecretAccessKey, ...read].map(
      (secret) => [secret, '…'] as const
    )
  ]
  const names = new Map(words.flatMap(([word, name]) => (word ? [[word, name] as const] : [])))
  // A short secret is replaced only where it is a whole word. If it were replaced inside other words, a reader could
  // guess it from the gaps.
  const patterns = [...names.keys()]
    .sort((a, b) => b.length - a.length)
    .map((word) => (word.length < 8 ? `(?<!\\w)${RegExp.escape(word)}(?!\\w)` : RegExp.escape(word)))
  const hidden = message
    .replace(new RegExp(patterns.join('|'), 'g'), (word) => names.get(word) ?? '…')
    .replace(PLACES, '…')
  return hidden.length > MAX_CHARACTERS ? `${hidden.slice(0, MAX_CHARACTERS - 1)}…` : hidden
}
