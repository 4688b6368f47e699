/** The help's groups and examples, and the suggestions for mistyped commands and options. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Arguments } from '../src/arguments.ts'
import { findCommand, visibleCommands } from '../src/command-table.ts'
import { globalOptions } from '../src/global-options.ts'
import type { Io } from '../src/io.ts'
import { run } from './harness.ts'

describe('the help', () => {
  it('lists each command once, under a heading for its task', async () => {
    const { out } = await run(undefined, ['--help'])
    const listed = [...out.matchAll(/^ {2}([a-z][a-z-]*(?: [a-z-]+)?) {2}/gm)].map(([, name]) => name!)
    assert.deepEqual(listed.toSorted(), (await visibleCommands()).map(({ name }) => name).sort())
    assert.ok(listed.indexOf('doctor') < 12)
    assert.match(out, /Other commands:\n {2}completion .*\n\n/, 'a command is missing from SECTIONS in help.ts')
  })

  it('shows examples for every command, and each of them parses', async () => {
    for (const { name } of await visibleCommands()) {
      const { out } = await run(undefined, [...name.split(' '), '--help'])
      const examples = out.split('\nExamples:\n')[1]?.trimEnd().split('\n') ?? []
      assert.ok(examples.length > 0, `${name} has no example`)
      for (const example of examples) {
        const words = example.split(/ [|>] /)[0]!.match(/"[^"]*"|'[^']*'|\S+/g)!
        const found = await findCommand(words.slice(1))
        assert.ok(found?.type === 'command' && found.name === name, example)
        const options = { ...found.command.options, ...globalOptions({ short: false }) }
        const { operands } = await Arguments.parse(found.rest, { options, usage: '', io: { columns: 80 } as Io })
        const { min = 0, max = 0 } = found.command.operands ?? {}
        assert.ok(operands.length >= min && operands.length <= max, example)
      }
    }
  })
})

describe('a suggestion', () => {
  for (const [typed, meant] of [
    ['stauts', 'status'],
    ['STATUS', 'status'],
    ['help doctr', 'doctor'],
    ['pin list', 'pin ls'],
    ['pin remove x', 'pin rm'],
    ['pin serach', 'pin search'],
    ['pin status', 'status'],
    ['pins list', 'pin ls'],
    ['peer ls', 'peers ls'],
    ['token delete', 'token revoke'],
    ['name add', 'name create'],
    ['unpin x', 'pin rm'],
    ['upload x', 'add'],
    ['gc', 'ipfs gc'],
    ['rebalnce', 'peers rebalance']
  ] as const) {
    it(`for "${typed}" is "${meant}"`, async () => {
      const { code, out, err } = await run(undefined, typed.split(' '))
      assert.deepEqual([code, out, err.split('\n')[1]], [3, '', `Did you mean "quorate-ctl ${meant}"?`])
    })
  }

  for (const [typed, meant] of [
    ['add --recusive x', '--recursive'],
    ['pin add --expire=1h x', '--expire-in'],
    ['--hots x id', '--host'],
    ['status --json', '--encoding']
  ] as const) {
    it(`for "${typed}" is "${meant}"`, async () => {
      const { code, out, err } = await run(undefined, typed.split(' '))
      assert.deepEqual([code, out, err.split('\n')[1]], [1, '', `Did you mean "${meant}"?`])
    })
  }
})
