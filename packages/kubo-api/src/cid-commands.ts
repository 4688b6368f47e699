/**
 * Implements Kubo's `cid/*` commands, which reformat CIDs and list the known bases, codecs and hash functions. They
 * need no IPFS node.
 */

import { errorMessage, orUndefined } from '@quorate/base'
import { BadRequestError } from '@quorate/client/api'
import { DAG_PB, hashFunctions, isDocumentCodec, parseCid } from '@quorate/ipfs/dag'
import { base58btc } from 'multiformats/bases/base58'
import { bases } from 'multiformats/basics'
import { CID } from 'multiformats/cid'
import { CODECS, codecNamed, hashOf, identityHash, nameOfCodec } from './codec-names.ts'
import { type Commands, command, FOR_READERS, type JsonAnswer, type RawCall } from './commands.ts'
import { flag, noEffect, quoted, text, type Values } from './options.ts'
import { baseNamed } from './read-call.ts'
import { only } from './storing.ts'

type Base = ReturnType<typeof baseNamed>

const FORMAT_OPTIONS = { f: text('%s'), v: text(), mc: text(), b: text() }
const CODECS_OPTIONS = { 'numeric|n': noEffect, 'supported|s': flag(false) }
/**
 * Maximum length of a format string in characters, and of a CID in bytes. Encoding takes quadratic time in some bases,
 * and each placeholder in a format can expand to a whole CID.
 */
const MAX_CHARACTERS = 256

const listOf = (entries: readonly (readonly [string, number])[]): JsonAnswer => ({
  json: only(`${JSON.stringify(entries.map(([Name, Code]) => ({ Code, Name })))}\n`)
})
const converting = { ...FOR_READERS, args: ['cid...'], readsStdin: true } as const

export const cidCommands: Commands = {
  'cid/format': command({ ...converting, options: FORMAT_OPTIONS, run: (call) => formatAll(call, call.options) }),
  'cid/base32': command({
    ...converting,
    run: (call) => formatAll(call, { f: '%s', v: '1', mc: undefined, b: 'base32' })
  }),
  'cid/inspect': command({ ...converting, args: ['cid'], run: async ({ args }) => inspect(args[0]!) }),
  'cid/bases': command({
    ...FOR_READERS,
    options: { prefix: noEffect, numeric: noEffect },
    run: async () => listOf(Object.values(bases).map(({ name, prefix }) => [name, prefix.codePointAt(0)!]))
  }),
  'cid/codecs': command({
    ...FOR_READERS,
    options: CODECS_OPTIONS,
    run: async ({ options }) => listOf([...CODECS].filter(([, code]) => !options.supported || isDocumentCodec(code)))
  }),
  'cid/hashes': command({
    ...FOR_READERS,
    options: { 'numeric|n': noEffect, 'supported|s': noEffect },
    run: async () => listOf([identityHash, ...hashFunctions].map(({ name, code }) => [name, code]))
  })
}

const bare = (base: Base, bytes: Uint8Array): string => base.encode(bytes).slice(base.prefix.length)
const hashName = ({ multihash: { code } }: CID): string => hashOf(code)?.name ?? `Code(${code})`

/** Describes the parts of a CID. As in Kubo, an invalid CID is reported in the answer, and is not an error. */
function inspect(given: string): Record<string, unknown> {
  let cid: CID
  try {
    if (given.length > 8 * MAX_CHARACTERS) throw new Error(`it has more than ${8 * MAX_CHARACTERS} characters`)
    cid = parseCid(given)
  } catch (error) {
    return { cid: given.toWellFormed(), errorMsg: `invalid CID: ${errorMessage(error)}` }
  }
  const { code, size, digest } = cid.multihash
  const { prefix, name } = Object.values(bases).find((base) => given.startsWith(base.prefix)) ?? base58btc
  const codec = nameOfCodec(cid.code).replace(/^Code\(.*/, 'unknown')
  return {
    cid: given,
    version: cid.version,
    multibase: { prefix, name },
    multicodec: { code: cid.code, name: codec },
    multihash: {
      code,
      name: hashOf(code)?.name ?? 'unknown',
      length: size,
      digest: Buffer.from(digest).toString('hex')
    },
    cidV0: orUndefined(() => cid.toV0().toString()),
    cidV1: (codec === 'libp2p-key' ? bases.base36 : bases.base32).encode(cid.toV1().bytes)
  }
}

/** The placeholders of `cid/format`, by the letter that follows `%`. */
const PLACEHOLDERS: Readonly<Record<string, (cid: CID, base: Base) => string | number>> = {
  '%': () => '%',
  b: (_cid, base) => base.name,
  B: (_cid, base) => base.prefix,
  v: (cid) => `cidv${cid.version}`,
  V: (cid) => cid.version,
  c: (cid) => nameOfCodec(cid.code),
  C: (cid) => cid.code,
  h: hashName,
  H: (cid) => cid.multihash.code,
  L: (cid) => cid.multihash.size,
  m: (cid, base) => base.encode(cid.multihash.bytes),
  M: (cid, base) => bare(base, cid.multihash.bytes),
  d: (cid, base) => base.encode(cid.multihash.digest),
  D: (cid, base) => bare(base, cid.multihash.digest),
  s: (cid, base) => (cid.version === 0 ? cid.toString() : base.encode(cid.bytes)),
  S: (cid, base) => bare(base, cid.bytes),
  P: (cid) => `cidv${cid.version}-${nameOfCodec(cid.code)}-${hashName(cid)}-${cid.multihash.size}`
}

async function* formatAll(
  { args, allowance }: RawCall,
  { f, v, mc, b }: Values<typeof FORMAT_OPTIONS>
): AsyncGenerator<object> {
  const letters = Array.from(f.matchAll(/%(.?)/gs), ([, letter]) => letter!)
  if (
    f.length > MAX_CHARACTERS ||
    letters.length === 0 ||
    letters.some((letter) => !Object.hasOwn(PLACEHOLDERS, letter))
  )
    throw new BadRequestError(`invalid format string: ${quoted(f)}`)
  const codec = mc === undefined ? undefined : codecNamed(mc)
  const wanted = b === undefined ? undefined : baseNamed(b)
  if (v !== undefined && v !== '0' && v !== '1') throw new BadRequestError(`invalid cid version: ${quoted(v)}`)
  if (v === '0' && ((codec ?? DAG_PB) !== DAG_PB || (wanted ?? base58btc) !== base58btc))
    throw new BadRequestError('cannot convert to CIDv0 with another codec than dag-pb, or another base than base58btc')
  function format(given: string): string {
    let cid = parseCid(given)
    if (cid.bytes.length > MAX_CHARACTERS) throw new Error(`the CID has more than ${MAX_CHARACTERS} bytes`)
    if (codec !== undefined && codec !== cid.code) cid = CID.createV1(codec, cid.multihash)
    if (v === '0') cid = cid.toV0()
    else if (v === '1' || wanted !== undefined) cid = cid.toV1()
    const own = cid.version === 0 ? undefined : Object.values(bases).find(({ prefix }) => given.startsWith(prefix))
    return f.replace(/%(.)/g, (_all, letter: string) => String(PLACEHOLDERS[letter]!(cid, wanted ?? own ?? base58btc)))
  }
  for (const given of args) {
    await allowance?.turn(given.length * letters.length)
    const line = { CidStr: given.toWellFormed(), Formatted: '', ErrorMsg: '' }
    try {
      line.Formatted = format(given)
    } catch (error) {
      line.ErrorMsg = errorMessage(error)
    }
    yield line
  }
}
