/**
 * Parses the text that specifies a backup target: a folder path or an S3 address. Error messages never quote a text
 * that may contain a secret.
 */

import { resolve } from 'node:path'
import { TargetError } from './target-error.ts'

export interface BucketLocation {
  readonly type: 's3'
  readonly name: string
  /** The URL of the S3 service. Undefined if the text does not specify one. */
  readonly endpoint: URL | undefined
  readonly bucket: string
  /** The key prefix within the bucket. It is either empty or ends with a slash. */
  readonly prefix: string
}

export type Location = { readonly type: 'folder'; readonly name: string } | BucketLocation

const FORMS = 'a folder, s3://bucket/prefix or s3:https://host/bucket/prefix'

const invalid = (message: string): TargetError => new TargetError('invalid', message)

/**
 * Parses a folder path, `s3://bucket/prefix` or `s3:https://host/bucket/prefix`.
 *
 * @throws {TargetError} `invalid` if the text is none of these
 */
export function parseLocation(text: string): Location {
  if (text.trim() === '') throw invalid(`the target is empty. It must be ${FORMS}`)
  if (/\p{Cc}/u.test(text)) throw invalid('the target contains a line break or another control character')
  // A scheme needs at least two characters, because a single letter is a Windows drive.
  const scheme = /^\s*([a-z][a-z\d+]+):/i.exec(text)?.[1]
  if (scheme?.toLowerCase() === 's3') return parseBucket(text.trim().slice('s3:'.length))
  if (scheme !== undefined) {
    throw invalid(
      `a target cannot begin with "${scheme}:". It must be ${FORMS}. For a folder of this name, put ./ first`
    )
  }
  if (/^~(?:\/|$)/.test(text))
    throw invalid(`the target ${text} begins with ~, which only a shell expands. Write the whole path`)
  return { type: 'folder', name: resolve(text) }
}

function parseBucket(text: string): BucketLocation {
  refuseCredentials(text, 'the target')
  const [, service = '', path = ''] = /^(\/|(?:https?:\/\/)?[^/]*)\/?(.*)$/i.exec(text) ?? []
  const [bucket = '', ...folders] = path.split('/').filter((part) => part !== '')
  if (!text.startsWith('//') && service === '/') throw invalid(`the target s3:${text} must be ${FORMS}`)
  if (!/^[a-z\d][\w.-]*$/i.test(bucket)) {
    const problem = bucket === '' ? 'names no bucket' : `has the invalid bucket name "${bucket}"`
    throw invalid(`the target s3:${text} ${problem}. It must be ${FORMS}`)
  }
  // URL parsing would normalise `.` and `..` away, so they cannot be part of a key.
  if (folders.some((part) => part === '.' || part === '..')) throw invalid(`the target s3:${text} contains . or ..`)
  const endpoint = service === '/' ? undefined : parseEndpoint(service)
  const name = `s3:${endpoint?.origin ?? '/'}/${[bucket, ...folders].join('/')}`
  return { type: 's3', name, endpoint, bucket, prefix: folders.map((part) => `${part}/`).join('') }
}

/**
 * Parses the address of an S3 service.
 *
 * @param text - a URL, or just a host, which implies HTTPS
 */
export function parseEndpoint(text: string): URL {
  refuseCredentials(text, 'the S3 endpoint')
  const url = URL.parse(text.includes('://') ? text : `https://${text}`)
  if (url === null || !/^https?:$/.test(url.protocol)) {
    throw invalid(`the S3 endpoint must be a URL such as https://s3.example.org, not ${JSON.stringify(text)}`)
  }
  return url
}

function refuseCredentials(text: string, what: string): void {
  if (!/[@?]/.test(text)) return
  throw invalid(`${what} must not contain @ or ?. Credentials belong in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`)
}

/**
 * Whether a file or folder with this name appears in a target's listing. Hidden names and `lost+found` are skipped,
 * because operating systems create them in any folder or disk.
 */
export const isListed = (name: string): boolean => name !== '' && !name.startsWith('.') && name !== 'lost+found'

/**
 * Splits a path within a target into its segments. Paths can come from the contents of backup files, so any path that
 * could lead outside the target is rejected.
 */
export function splitPath(path: string): string[] {
  const names = path.split('/')
  if (names.every((name) => isListed(name) && !/[\\\p{Cc}]/u.test(name))) return names
  throw invalid(`${JSON.stringify(path)} is not a path within a target`)
}

/** Like {@link splitPath}, but for a folder. The empty string stands for the whole target. */
export const splitFolder = (folder: string): string[] => (folder === '' ? [] : splitPath(folder.replace(/\/$/, '')))
