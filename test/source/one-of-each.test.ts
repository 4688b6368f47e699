/**
 * Keeps three things in one place each: pausing, formatting a size, and deciding by the wording of a message. The
 * checks are patterns over the sources, so they catch the usual ways to write these things, not every possible one.
 */

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'

const packages = fileURLToPath(new URL('../../packages', import.meta.url))
/** The sources without their comments. The simulator is a test tool, and is never shipped. */
const sources = globSync('*/src/**/*.{ts,tsx}', { cwd: packages })
  .filter((path) => !path.startsWith('simulator/'))
  .sort()
  .map((path) => ({ path, code: readFileSync(join(packages, path), 'utf8').replace(/^\s*(?:\/\*|\*|\/\/).*$/gm, '') }))
const filesWith = (pattern: RegExp): string[] =>
  sources.filter(({ code }) => pattern.test(code)).map(({ path }) => path)

/** Node's timer with a promise, a timer that only resolves a new promise, or a function with the name of a pause. */
const PAUSE =
  /\b(?:setTimeout|scheduler)\b[^'\n]*from 'node:timers\/promises'|=>\s*setTimeout\((?:resolve|done)\b|function (?:pause|sleep)\(/

it('pauses only through base, and in the client, which imports no other package', () => {
  for (const code of [
    "import { setTimeout as delay } from 'node:timers/promises'",
    'await new Promise((resolve) => setTimeout(resolve, 80))'
  ])
    assert.match(code, PAUSE)
  assert.deepEqual(filesWith(PAUSE), ['base/src/pause.ts', 'client/src/requester.ts'])
})

/** A list of units, from which a formatter picks one. A figure in one fixed unit needs no formatter. */
const UNIT_TABLE = /'[kK]i?B',\s*'Mi?B'|'[kK]MGT/

it('has one formatter for sizes', () => {
  assert.deepEqual(filesWith(UNIT_TABLE), ['base/src/format-bytes.ts'])
})

/** The usual names of a text that is written for people. */
const TEXT = String.raw`(?:\b(?:message|note|error|reason|refusal|detail|warning|why)|\b(?:errorMessage|reasonOf|reasons)\([\w.]+\)|String\((?:error|cause)\))`
/** Searching such a text, applying a pattern to it, or comparing it with a sentence. An error may be compared with another. */
const TEXT_MATCH = new RegExp(
  [
    String.raw`${TEXT}\??\.(?:includes|startsWith|endsWith|match|matchAll|search|indexOf)\(`,
    String.raw`\.(?:test|exec)\((?:[\w?]+\.)*${TEXT}\)`,
    String.raw`(?!error\b)${TEXT} [!=]== (?:'[^'\n]* [^'\n]*'|[A-Z_]{4,}\b)`
  ].join('|'),
  'g'
)

/** The files whose job it is to read the texts of IPFS Cluster and of Kubo. */
const MARKED = ['client/src/api/ipfs-cluster-errors.ts', 'ipfs/src/foreign-errors.ts']

/** The other files that match on a text, by their name: how often, and why there is no field or code to use instead. */
const EXCEPTIONS: Readonly<Record<string, readonly [count: number, why: string]>> = {
  // Libraries that give no code.
  'errors.ts': [1, 'LevelDB reports a full disk only in words'],
  'level-writes.ts': [3, 'LevelDB reports the kind of damage only in words'],
  'thrown.ts': [3, 'rewords errors of libp2p'],
  'host.ts': [1, 'rewords errors of libp2p'],
  'node-transport.ts': [1, 'rewords an error of OpenSSL'],
  'transport.ts': [1, 'rewords an error of fetch'],
  'parse.ts': [1, 'skips the default message of zod'],
  'main.ts': [1, 'hides values in a message of yargs'],
  // Formats that have only a field for text, so that its beginning or a phrase in it is part of the format.
  'conflicts.ts': [1, 'the refusal of a link between peers'],
  'libp2p-transport.ts': [1, 'the refusal of a link between peers'],
  'keep-joined.ts': [1, 'the refusal of a link between peers'],
  'view-pins.ts': [1, 'the failure of a pin in the replicated state'],
  'kubo-variable.ts': [1, 'the content of a file in the data folder'],
  // The match changes only how or where the same text is shown.
  'key-commands.ts': [1, 'uses the words of Kubo'],
  'reading.ts': [1, 'uses the words of Kubo'],
  'join-groups.ts': [1, 'does not name an address twice'],
  'peer-names.ts': [1, 'replaces a peer ID by the name'],
  'space-advice.ts': [2, 'adds advice'],
  'command-config.ts': [1, 'selects the warnings to print'],
  'wide-area.ts': [1, 'selects the level of a log line']
}

it('decides by the wording of a message only in the marked files', () => {
  for (const code of [
    "error.message.includes('upgrade all servers')",
    '/not found/.test(error.message)',
    "notes.find((note) => note.startsWith('clock: '))",
    'errorMessage(error) === OWNERS_ARE_OFF'
  ])
    assert.match(code, new RegExp(TEXT_MATCH.source))
  const found = sources
    .filter(({ path }) => !MARKED.includes(path))
    .flatMap(({ path, code }) => Array.from(code.matchAll(TEXT_MATCH), ([match]) => ({ path, match })))
  const unexpected = [...Map.groupBy(found, ({ path }) => basename(path))]
    .filter(([name, matches]) => matches.length > (EXCEPTIONS[name]?.[0] ?? 0))
    .flatMap(([, matches]) => matches.map(({ path, match }) => `${path}: ${match}`))
  assert.deepEqual(unexpected, [], `Use an error code or a field:\n${unexpected.join('\n')}`)
})
