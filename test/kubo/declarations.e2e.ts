/** Compares the declarations of the proxy's commands with the options that a real Kubo lists. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { commandsOf } from '../../packages/kubo-api/src/ipfs-proxy.ts'
import { namesOf } from '../../packages/kubo-api/src/options.ts'
import { GLOBAL_OPTIONS } from '../../packages/kubo-api/src/read-call.ts'
import { OF_COMMAND_LINE } from '../../packages/kubo-api/src/unknown-options.ts'
import { Kubo, withoutKubo } from '../e2e/support/kubo.ts'

/** The commands and options that Kubo 0.42 has in its source, and that the Kubo of this test does not list yet. */
const NEWER: Readonly<Record<string, readonly string[]>> = {
  add: ['fast-provide-dag'],
  'cid/inspect': [],
  'dag/export': ['local-only'],
  'dag/import': ['local-only', 'fast-provide-dag'],
  'diag/healthy': [],
  'object/patch/add-link': ['allow-non-unixfs'],
  'object/patch/rm-link': ['allow-non-unixfs'],
  'pin/add': ['fast-provide-root', 'fast-provide-dag', 'fast-provide-wait'],
  'pin/update': ['fast-provide-root', 'fast-provide-dag', 'fast-provide-wait'],
  'provide/once': ['recursive', 'r']
}

interface Listed {
  Name: string
  Options: { Names: string[] }[]
  Subcommands: Listed[]
}

function* optionsByCommand({ Options, Subcommands }: Listed, path: string[] = []): Generator<[string, string[]]> {
  yield [path.join('/'), Options.flatMap(({ Names }) => Names)]
  for (const command of Subcommands) yield* optionsByCommand(command, [...path, command.Name])
}

describe('the declarations of the proxy', { skip: withoutKubo }, () => {
  let kubo: Kubo
  let kubos: Map<string, string[]>
  before(async () => {
    kubo = await Kubo.init()
    kubos = new Map(optionsByCommand(JSON.parse(await kubo.ipfs('commands', '--flags', '--enc=json'))))
    for (const [name, options] of Object.entries(NEWER)) kubos.set(name, [...(kubos.get(name) ?? []), ...options])
  })
  after(() => kubo.remove())

  it('have the options that Kubo has for every command', () => {
    assert.deepEqual(new Set([...namesOf(GLOBAL_OPTIONS), ...OF_COMMAND_LINE]), new Set(kubos.get('')))
  })

  for (const hasKubo of [false, true])
    it(`have each option of their commands, ${hasKubo ? 'with' : 'without'} Kubo as the connector`, () => {
      const parts = { peer: { version: '1' }, connector: { embedded: {} }, names: {}, ownNames: {}, hasKubo }
      const commands = Object.entries(commandsOf(parts as never, '', (hasKubo ? {} : undefined) as never).commands)
      assert.ok(commands.length >= (hasKubo ? 10 : 50))
      const missing = commands.flatMap(([name, { options }]) =>
        (kubos.get(name) ?? ['is no command of Kubo'])
          .filter((option) => !namesOf(options).includes(option))
          .map((option) => `${name}: ${option}`)
      )
      assert.deepEqual(missing, [])
      assert.ok(kubos.get('pin/add')?.includes('recursive'), 'Kubo lists options')
    })
})
