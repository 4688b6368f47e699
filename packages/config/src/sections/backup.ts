/**
 * The section `backup` of `service.json`, which configures the backups that a server makes on a schedule. The service
 * runs them in `features/backups/`.
 */

import { isAbsolute } from 'node:path'
import type { BackupContent } from '@quorate/client'
import * as z from 'zod'
import type { KeyFault, Values } from '../field.ts'
import { boolean, choice, duration, integer, path, size, text } from '../field-types.ts'

const secret = { secret: true } as const
const keep = (meaning: string) => integer(0, meaning, { min: 0 })
const isTarget = (target: string): boolean => target === '' || isAbsolute(target) || /^s3:\/\/[^/]/.test(target)

export const backupShape = {
  target: {
    ...text('', 'A folder that exists, or `s3://bucket/prefix`. Required.', secret),
    schema: z.string().refine(isTarget),
    allowed: 'the absolute path of a folder, or s3://bucket/prefix'
  },
  intervalMs: duration('24h', 'The time from the beginning of one backup to that of the next.', { minMs: 1_000 }),
  keepLast: keep('Keep so many of the latest backups. If all `keep_` keys are 0, no backup is removed.'),
  keepDaily: keep('Keep the last backup of each of so many days.'),
  keepWeekly: keep('The same for weeks.'),
  keepMonthly: keep('The same for months.'),
  verifyWithinMs: duration(
    '720h',
    'Each run verifies a part of the target, so that all of it is read within this time. `0s` verifies nothing.',
    { zero: true, longestMs: Number.POSITIVE_INFINITY }
  ),
  withNames: boolean(false, 'Include the names with their keys. It needs a password or an identity file.'),
  withServices: boolean(false, 'Include the registered services.'),
  withTokens: boolean(false, 'Include the access tokens.'),
  password: text('', 'Encrypts the target.', secret),
  passwordFile: path('', 'A file whose first line is the password.', secret),
  identityFile: path('', 'A key of `age-keygen`, instead of a password.', secret),
  s3Endpoint: text('', "The URL of the S3 service. Empty for Amazon's.", secret),
  s3Region: text('', 'The region of the bucket. Empty for the one that the service names.'),
  s3Addressing: choice(
    ['auto', 'path', 'virtual'],
    'auto',
    'Whether the bucket is in the path or in the host name. `auto` is `virtual` only for Amazon.'
  ),
  s3AccessKeyId: text(
    '',
    'The ID of the access key. Without a key, the variables `AWS_*` and [the role of the machine](../operate/backup.md#credentials) are used.',
    secret
  ),
  s3AccessKeyIdFile: path('', 'A file whose first line is the ID.', secret),
  s3SecretAccessKey: text('', 'The secret of the access key.', secret),
  s3SecretAccessKeyFile: path('', 'A file whose first line is the secret.', secret),
  maxMemoryBytes: size('1GB', 'A run that takes more memory is ended, and counts as failed.', { key: 'max_memory' })
} as const

export type BackupSection = Values<typeof backupShape>

/** Lists what the scheduled backups include in addition to the pins and their content. */
export const includedBy = ({ withNames, withServices, withTokens }: BackupSection): BackupContent[] => [
  ...(withNames ? (['names'] as const) : []),
  ...(withServices ? (['services'] as const) : []),
  ...(withTokens ? (['tokens'] as const) : [])
]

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
  const isEncrypted = [section.password, section.passwordFile, section.identityFile].some(Boolean)
  return [
    ...(section.withNames && !isEncrypted
      ? [{ key: 'with_names', reason: 'keys are only saved encrypted. Set password, password_file or identity_file' }]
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
