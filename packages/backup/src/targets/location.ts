/** Parses the text that names a target. A text that may contain a secret is never repeated in an error. */

import { resolve } from 'node:path'
import { TargetError } from './target-error.ts'

export interface BucketLocation {
  readonly type: 's3'
  readonly name: string
  /** Undefined if the text does not name the service. */
  readonly endpoint: URL | undefined
  readonly bucket: string
  /** Empty, or with a final slash. */
  readonly prefix: string
}

export type Location = { readonly type: 'folder'; readonly name: string } | BucketLocation

const FORMS = 'a folder, s3://bucket/prefix or s3:https://host/bucket/prefix'

const invalid = (message: string): TargetError => new TargetError('invalid', message)

/** @throws {TargetError} */
export function parseLocation(text: string): Location {
  if (text.trim() === '') throw invalid(`the target is empty. It must be ${FORMS}`)
  if (/\p{Cc}/u.test(text)) throw invalid('the target contains a line break or another control character')
  // One letter is a drive of Windows.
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
  // A URL cannot carry these names.
  if (folders.some((part) => part === '.' || part === '..')) throw invalid(`the target s3:${text} contains . or ..`)
  const endpoint = service === '/' ? undefined : parseEndpoint(service)
  const name = `s3:${endpoint?.origin ?? '/'}/${[bucket, ...folders].join('/')}`
  return { type: 's3', name, endpoint, bucket, prefix: folders.map((part) => `${part}/`).join('') }
}

/** @param text - a URL, or a host for HTTPS */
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
 * Checks the text of a target without I/O.
 *
 * @returns its name for messages
 * @throws {TargetError}
 */
export const targetName = (text: string): string => parseLocation(text).name

/** Whether a target lists a file or folder. Systems put such others into every folder or disk. */
export const isListed = (name: string): boolean => name !== '' && !name.startsWith('.') && name !== 'lost+found'

/** The names in a path of a target. Paths also come from its files, and must not lead out of it. */
export function splitPath(path: string): string[] {
  const names = path.split('/')
  if (names.every((name) => isListed(name) && !/[\\\p{Cc}]/u.test(name))) return names
  throw invalid(`${JSON.stringify(path)} is not a path within a target`)
}

/** Like {@link splitPath}, for a folder. The empty text is the whole target. */
export const splitFolder = (folder: string): string[] => (folder === '' ? [] : splitPath(folder.replace(/\/$/, '')))
