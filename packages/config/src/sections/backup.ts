/**
 * The section `backup` of `service.json`, which configures the backups that a server makes on a schedule. The service
 * runs them in `features/backups/`.
 */

import { isAbsolute } from 'node:path'
import type { BackupContent } from '@quorate/client'
import * as z from 'zod'
import type { Field, KeyFault, Values } from '../field.ts'
import { boolean, choice, duration, field, integer, path, size, text } from '../field-types.ts'

const secret = { secret: true } as const
const keep = (meaning: string) => integer(0, meaning, { min: 0 })
/** A boolean that is undefined unless it is set. */
const included = (meaning: string): Field<boolean | undefined> => {
  const { fromText, allowed } = boolean(false, meaning)
  const schema = z
    .boolean()
    .nullable()
    .transform((value) => value ?? undefined)
  return field(null, meaning, {
    schema,
    fromText,
    allowed,
    options: { fallbackText: '`true` if the backups are encrypted' }
  })
}
const isTarget = (target: string): boolean => target === '' || isAbsolute(target) || /^s3:\/\/[^/]/.test(target)

export const backupShape = {
  target: {
    ...text('', 'Where the backups are stored: an existing folder, or an S3 bucket. This key is required.', secret),
    schema: z.string().refine(isTarget),
    allowed: 'the absolute path of a folder, or s3://bucket/prefix'
  },
  intervalMs: duration('24h', 'The time from the start of one backup to the start of the next backup.', {
    minMs: 1_000
  }),
  keepLast: keep(
    'How many of the most recent backups to keep. If this key and the other `keep_` keys are all 0, no backup is ever deleted.'
  ),
  keepDaily: keep(
    'The number of days for which to keep a daily backup. With 7, the newest backup is kept from each of the last 7 days that have a backup.'
  ),
  keepWeekly: keep(
    'The number of weeks for which to keep a weekly backup. With 4, the newest backup is kept from each of the last 4 weeks that have a backup.'
  ),
  keepMonthly: keep(
    'The number of months for which to keep a monthly backup. With 12, the newest backup is kept from each of the last 12 months that have a backup.'
  ),
  verifyWithinMs: duration(
    '720h',
    'The period within which all stored backup data is read back and verified. Each backup run verifies a share of the data. With the defaults, a daily run verifies about one thirtieth, so all data is covered in 30 days. `0s` turns verification off.',
    { zero: true, longestMs: Number.POSITIVE_INFINITY }
  ),
  withNames: included(
    'Whether backups include the cluster’s IPNS names and their private keys, which only encrypted backups can. Unless you set `false`, backups that lack the keys raise an alert.'
  ),
  withServices: included('Whether backups include the services that are registered for discovery.'),
  withTokens: included('Whether backups include the access tokens.'),
  password: text('', 'The password with which the backups are encrypted.', secret),
  passwordFile: path('', 'A file whose first line is the encryption password. Use it instead of `password`.', secret),
  identityFile: path(
    '',
    'A key file created by `age-keygen`. The backups are encrypted with this key instead of a password.',
    secret
  ),
  unencrypted: boolean(false, 'Allows a new target in a bucket without a password or an identity file.'),
  s3Endpoint: text('', 'The URL of the S3 service. Leave it empty for Amazon S3.', secret),
  s3Region: text(
    '',
    'The region of the bucket. If you leave it empty, the peer uses the region that the S3 service reports.'
  ),
  s3Addressing: choice(
    ['auto', 'path', 'virtual'],
    'auto',
    'Where S3 requests put the bucket name: in the URL path (`path`) or in the host name (`virtual`). `auto` chooses `virtual` for Amazon S3, and `path` for other services.'
  ),
  s3AccessKeyId: text(
    '',
    'The ID of the S3 access key. If you configure no access key, the peer uses the `AWS_*` environment variables or [the IAM role of the machine](../operate/backup.md#credentials).',
    secret
  ),
  s3AccessKeyIdFile: path(
    '',
    'A file whose first line is the ID of the S3 access key. Use it instead of `s3_access_key_id`.',
    secret
  ),
  s3SecretAccessKey: text('', 'The secret of the S3 access key.', secret),
  s3SecretAccessKeyFile: path(
    '',
    'A file whose first line is the secret of the S3 access key. Use it instead of `s3_secret_access_key`.',
    secret
  ),
  maxMemoryBytes: size(
    '1GB',
    'The memory limit of a backup run. A run that exceeds the limit is aborted and reported as failed.',
    { key: 'max_memory' }
  )
} as const

export type BackupSection = Values<typeof backupShape>

const isEncrypted = ({ password, passwordFile, identityFile }: BackupSection): boolean =>
  [password, passwordFile, identityFile].some(Boolean)

/**
 * Lists what the scheduled backups include in addition to the pins and their content, and what they omit on purpose.
 */
export function contentsOf(section: BackupSection): { includes: BackupContent[]; omits: BackupContent[] } {
  const chosen = { names: section.withNames, services: section.withServices, tokens: section.withTokens }
  const kinds = Object.keys(chosen) as BackupContent[]
  return {
    includes: kinds.filter((kind) => chosen[kind] ?? isEncrypted(section)),
    omits: kinds.filter((kind) => chosen[kind] === false)
  }
}

export function backupRules(section: BackupSection): readonly KeyFault[] {
  const keyParts = [
    section.s3AccessKeyId,
    section.s3AccessKeyIdFile,
    section.s3SecretAccessKey,
    section.s3SecretAccessKeyFile
  ]
  // An S3 access key needs both its ID and its secret. If neither is configured, the `AWS_*` variables or the machine's
  // role supply the credentials.
  const needsKey = section.target.startsWith('s3://') && keyParts.some(Boolean)
  const oneOf = (keys: Record<string, string | undefined>, isRequired: boolean) => {
    const names = Object.keys(keys)
    const [first, second] = names.filter((name) => (keys[name] ?? '') !== '')
    if (second !== undefined) return [{ key: second, reason: `${first} is set too. Keep one of them` }]
    return isRequired && first === undefined ? [{ key: names[0]!, reason: `a bucket needs it, or ${names[1]}` }] : []
  }
  return [
    ...(section.withNames === true && !isEncrypted(section)
      ? [{ key: 'with_names', reason: 'keys are only saved encrypted. Set password, password_file or identity_file' }]
      : []),
    ...(section.unencrypted && isEncrypted(section)
      ? [{ key: 'unencrypted', reason: 'a password or an identity file is set too. Keep one of them' }]
      : []),
    ...(section.target === '' ? [{ key: 'target', reason: 'it is required. For no backups, remove the section' }] : []),
    ...oneOf(
      { password: section.password, password_file: section.passwordFile, identity_file: section.identityFile },
      false
    ),
    ...oneOf({ s3_access_key_id: section.s3AccessKeyId, s3_access_key_id_file: section.s3AccessKeyIdFile }, needsKey),
    ...oneOf(
      { s3_secret_access_key: section.s3SecretAccessKey, s3_secret_access_key_file: section.s3SecretAccessKeyFile },
      needsKey
    )
  ]
}
