/** Reads the options of Kubo's `add`. Each one that changes the CIDs or the answer is obeyed or refused. */

import { type AddOptions, BadRequestError, readAddOptions } from '@quorate/client/api'

const SHORT_NAMES: Readonly<Record<string, string>> = {
  E: 'empty-dirs',
  n: 'only-hash',
  p: 'progress',
  s: 'chunker',
  t: 'trickle',
  w: 'wrap-with-directory'
}

const REFUSED_FLAGS = ['only-hash', 'inline', 'preserve-mode', 'preserve-mtime']
const FLAGS = [
  ...REFUSED_FLAGS,
  'empty-dirs',
  'nocopy',
  'pin',
  'progress',
  'raw-leaves',
  'trickle',
  'wrap-with-directory'
]
/** Refused unless they are empty or 0. `mode=recursive` is an option of the cluster, and has no effect. */
const REFUSED_VALUES = [
  'to-files',
  'mode',
  'mtime',
  'mtime-nsecs',
  'max-file-links',
  'max-directory-links',
  'max-hamt-fanout'
]

/** @throws {BadRequestError} */
export function readKuboAddOptions(given: URLSearchParams): AddOptions {
  const query = new URLSearchParams()
  for (const [key, value] of given) {
    const name = Object.hasOwn(SHORT_NAMES, key) ? SHORT_NAMES[key]! : key
    query.append(name, FLAGS.includes(name) ? String(isOn(name, value)) : value)
  }
  const refused =
    REFUSED_FLAGS.find((name) => query.getAll(name).includes('true')) ??
    REFUSED_VALUES.find((name) => query.getAll(name).some((value) => !['', '0', 'recursive'].includes(value))) ??
    (query.get('empty-dirs') === 'false' ? 'empty-dirs=false' : undefined)
  if (refused !== undefined) throw new BadRequestError(`${refused} is not supported when adding to the cluster`)
  query.delete('mode')
  const pinName = query.get('pin-name')
  if (pinName) query.set('name', pinName)
  if (query.get('trickle') === 'true') query.set('layout', 'trickle')
  if (query.get('pin') === 'false') query.set('no-pin', 'true')
  // Kubo then also stores file content in raw blocks, as for every CID of version 1.
  if (!['', 'sha2-256'].includes((query.get('hash') ?? '').toLowerCase()) && !query.has('cid-version'))
    query.set('cid-version', '1')
  return readAddOptions(query)
}

/** As in Kubo, a flag without a value is on. */
function isOn(name: string, value: string): boolean {
  if (/^(?:|1|t|true)$/i.test(value)) return true
  if (/^(?:0|f|false)$/i.test(value)) return false
  throw new BadRequestError(
    `parameter ${name} invalid: ${JSON.stringify(value.slice(0, 80))} is neither true nor false`
  )
}
