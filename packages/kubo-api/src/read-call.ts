/**
 * Parses the arguments and options of a request according to the declaration of its command. Called by `ipfs-proxy.ts`.
 *
 * @see https://github.com/ipfs/go-ipfs-cmds/blob/master/http/parse.go
 */

import type { IncomingMessage } from 'node:http'
import { nameOfBytes, unescapeName } from '@quorate/base/byte-names'
import { ApiError, BadRequestError } from '@quorate/client/api'
import { isMultipart } from '@quorate/http'
import { cidText, parseCid } from '@quorate/ipfs/dag'
import { bases } from 'multiformats/basics'
import type { CidWriter, Declared, ProxyCall, RawCall } from './commands.ts'
import { duration, flag, namesOf, noEffect, quoted, readOptions, text } from './options.ts'
import { uploadedFiles } from './uploaded-files.ts'

/** The options that Kubo has for every command. */
export const GLOBAL_OPTIONS = {
  'encoding|enc': text('json'),
  timeout: duration(0),
  'cid-base': text(),
  'upgrade-cidv0-in-output': flag(),
  'offline|local|L': flag(false),
  'stream-channels': noEffect
}

/** Maximum size of the arguments in a request body. It is enough for 50,000 CIDs. */
const MAX_BODY_BYTES = 4 * 1024 * 1024

/** Returns the values of a query parameter. `URLSearchParams` would corrupt file names that are not valid UTF-8. */
export function valuesOf(request: IncomingMessage, name: 'arg' | 'to-files'): string[] {
  const { search } = new URL(request.url ?? '/', 'http://localhost')
  return [...search.matchAll(new RegExp(`(?:^\\?|&)${name}(?:=([^&]*)|(?=&|$))`, 'g'))].map(([, value = '']) =>
    unescapeName(value.replaceAll('+', ' '))
  )
}

export const argumentsOf = (request: IncomingMessage): Pick<RawCall, 'args' | 'query'> => ({
  args: valuesOf(request, 'arg'),
  query: new URL(request.url ?? '/', 'http://localhost').searchParams
})

/**
 * Returns the `--timeout` of a request in milliseconds, or 0 if it has none.
 *
 * @throws {BadRequestError} if the value is invalid
 */
export const timeoutOf = (query: URLSearchParams): number =>
  readOptions({ timeout: GLOBAL_OPTIONS.timeout }, query).timeout

/**
 * Parses and validates a request before its command runs.
 *
 * @throws {BadRequestError} if an argument or option is invalid
 */
export async function readCall(declared: Declared, raw: RawCall): Promise<ProxyCall<never>> {
  const { query, request } = raw
  const options = readOptions(declared.options ?? {}, query)
  // A command's own option hides a global option of the same name. For example, in `add`, `local` is the cluster's
  // option.
  const own = new Set(namesOf(declared.options))
  const global = readOptions(GLOBAL_OPTIONS, new URLSearchParams([...query].filter(([name]) => !own.has(name))))
  if (global.encoding.toLowerCase() !== 'json' && declared.answersBytes !== true)
    throw new BadRequestError(`--encoding=${global.encoding.slice(0, 40)} is not supported: the answers are JSON`)
  const [base, upgrades] = [global['cid-base'], global['upgrade-cidv0-in-output']]
  // A CIDv0 can only be written in base58btc, so any other base converts it to a CIDv1.
  const writeCid = cidWriter(base, upgrades ?? (base !== undefined && baseNamed(base) !== bases.base58btc))
  if (declared.file !== undefined && !isMultipart(request))
    throw new BadRequestError(
      `file argument '${declared.file}' is required: request Content-Type isn't multipart/form-data`
    )
  const args = await checkedArguments(declared, raw)
  return { ...raw, cidText: writeCid, args, options: options as never, isOffline: global.offline }
}

async function checkedArguments({ args: names = [], readsStdin }: Declared, raw: RawCall): Promise<readonly string[]> {
  // `ipfs` sends the first line of its standard input as an argument, and the remaining lines in the body.
  const takesMore = raw.args.length < names.length || names.at(-1)?.endsWith('...') === true
  const isInBody = readsStdin === true && takesMore && isMultipart(raw.request)
  const args = isInBody ? [...raw.args, ...(await linesOfBody(raw))] : raw.args
  const missing = names.slice(args.length).find((name) => !name.includes('?'))
  if (missing !== undefined) throw new BadRequestError(`argument "${missing.replace('...', '')}" is required`)
  // Ignore extra arguments that are empty. Some callers send one to commands that take no arguments.
  if (names.at(-1)?.endsWith('...') !== true && args.slice(names.length).some((arg) => arg !== ''))
    throw new BadRequestError(`expected ${names.length} argument(s), got ${args.length}`)
  return args
}

/** Returns the non-empty lines of the first file in the body. That is where `ipfs` sends its standard input. */
async function linesOfBody(call: RawCall): Promise<string[]> {
  const refusal = () => new ApiError('too-large', `the arguments in the body have more than ${MAX_BODY_BYTES} bytes`)
  for await (const file of uploadedFiles(call, { bytes: MAX_BODY_BYTES, refusal })) {
    return nameOfBytes(file)
      .split(/\r?\n/)
      .filter((line) => line !== '')
  }
  return []
}

/**
 * Returns a multibase encoding.
 *
 * @param name - the name of the encoding, or its prefix character
 * @throws {BadRequestError} if the encoding is unknown
 */
export function baseNamed(name: string): (typeof bases)[keyof typeof bases] {
  const base = Object.values(bases).find((each) => each.name === name || each.prefix === name)
  if (base === undefined) throw new BadRequestError(`unsupported multibase encoding: ${quoted(name)}`)
  return base
}

function cidWriter(name = 'base32', upgrades = false): CidWriter {
  const base = baseNamed(name)
  return (given) => {
    // Skip parsing if the text is already in the requested form. A list can contain millions of CIDs.
    if (typeof given === 'string' && base.name === 'base32' && !upgrades && /^[bQ]/.test(given)) return given
    const cid = typeof given === 'string' ? parseCid(given) : given
    return cid.version === 0 && !upgrades ? cidText(cid) : base.encode(cid.toV1().bytes)
  }
}
