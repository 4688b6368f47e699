/**
 * Reads the arguments and options of a request by the declaration of its command, and runs it. Called by `ipfs-proxy.ts`.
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
import { duration, flag, noEffect, quoted, readOptions, text } from './options.ts'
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

/** Limit of the arguments in the body. It has room for 50,000 CIDs. */
const MAX_BODY_BYTES = 4 * 1024 * 1024

export function argumentsOf(request: IncomingMessage): Pick<RawCall, 'args' | 'query'> {
  const { search, searchParams: query } = new URL(request.url ?? '/', 'http://localhost')
  // `query` would replace the bytes of a name that are not UTF-8.
  const args = [...search.matchAll(/(?:^\?|&)arg(?:=([^&]*)|(?=&|$))/g)].map(([, value = '']) =>
    unescapeName(value.replaceAll('+', ' '))
  )
  return { args, query }
}

/** @returns 0 if the request has no time limit @throws {BadRequestError} */
export const timeoutOf = (query: URLSearchParams): number =>
  readOptions({ timeout: GLOBAL_OPTIONS.timeout }, query).timeout

/** @throws {BadRequestError} before the command has done anything */
export async function readCall(declared: Declared, raw: RawCall): Promise<ProxyCall<never>> {
  const { query, request } = raw
  const options = readOptions(declared.options ?? {}, query)
  // In `add`, `local` is an option of the cluster.
  const own = new Set(Object.keys(declared.options ?? {}).flatMap((key) => key.split('|')))
  const global = readOptions(GLOBAL_OPTIONS, new URLSearchParams([...query].filter(([name]) => !own.has(name))))
  if (global.encoding.toLowerCase() !== 'json' && declared.answersBytes !== true)
    throw new BadRequestError(`--encoding=${global.encoding.slice(0, 40)} is not supported: the answers are JSON`)
  const [base, upgrades] = [global['cid-base'], global['upgrade-cidv0-in-output']]
  const writers = { cidText: cidWriter(base, upgrades ?? base !== undefined), blockCidText: cidWriter(base, upgrades) }
  if (declared.file !== undefined && !isMultipart(request))
    throw new BadRequestError(
      `file argument '${declared.file}' is required: request Content-Type isn't multipart/form-data`
    )
  const args = await checkedArguments(declared, raw)
  return { ...raw, ...writers, args, options: options as never, isOffline: global.offline }
}

async function checkedArguments({ args: names = [], readsStdin }: Declared, raw: RawCall): Promise<readonly string[]> {
  // `ipfs` sends the first line of its standard input as an argument, and the other lines in the body.
  const takesMore = raw.args.length < names.length || names.at(-1)?.endsWith('...') === true
  const isInBody = readsStdin === true && takesMore && isMultipart(raw.request)
  const args = isInBody ? [...raw.args, ...(await linesOfBody(raw))] : raw.args
  const missing = names.slice(args.length).find((name) => !name.includes('?'))
  if (missing !== undefined) throw new BadRequestError(`argument "${missing.replace('...', '')}" is required`)
  // Some clients send an empty argument to commands that have none.
  if (names.at(-1)?.endsWith('...') !== true && args.slice(names.length).some((arg) => arg !== ''))
    throw new BadRequestError(`expected ${names.length} argument(s), got ${args.length}`)
  return args
}

/** `ipfs` sends its standard input as the first file. */
async function linesOfBody(call: RawCall): Promise<string[]> {
  const refusal = () => new ApiError('too-large', `the arguments in the body have more than ${MAX_BODY_BYTES} bytes`)
  for await (const file of uploadedFiles(call, { bytes: MAX_BODY_BYTES, refusal })) {
    return nameOfBytes(file)
      .split(/\r?\n/)
      .filter((line) => line !== '')
  }
  return []
}

/** @param name - the name or the prefix of a base. @throws {BadRequestError} */
export function baseNamed(name: string): (typeof bases)[keyof typeof bases] {
  const base = Object.values(bases).find((each) => each.name === name || each.prefix === name)
  if (base === undefined) throw new BadRequestError(`unsupported multibase encoding: ${quoted(name)}`)
  return base
}

function cidWriter(name = 'base32', upgrades = false): CidWriter {
  const base = baseNamed(name)
  return (given) => {
    // Lists have millions of CIDs, which are text already.
    if (typeof given === 'string' && base.name === 'base32' && !upgrades && /^[bQ]/.test(given)) return given
    const cid = typeof given === 'string' ? parseCid(given) : given
    return cid.version === 0 && !upgrades ? cidText(cid) : base.encode(cid.toV1().bytes)
  }
}
