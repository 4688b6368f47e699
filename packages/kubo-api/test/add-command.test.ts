import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Shortfall } from '@quorate/client/api'
import { cidV0 } from '../../service/test/api/rest/api-server.ts'
import { addCommands } from '../src/add-command.ts'
import type { Declared } from '../src/commands.ts'
import { readCall } from '../src/read-call.ts'

/** Runs `add` at a peer whose upload ends with this shortfall, and puts the lines of the answer into `lines`. */
async function add(shortfall: Shortfall, query: string, lines: object[]): Promise<void> {
  async function* upload() {
    yield { name: 'a', cid: cidV0, bytes: 0, size: 1, allocations: [], shortfall }
  }
  const declared = addCommands({ peer: { content: { add: upload } } } as never).add as Declared
  const request = { headers: { 'content-type': 'multipart/form-data; boundary=end' } } as never
  const raw = { args: [], query: new URLSearchParams(query), request, signal: new AbortController().signal }
  for await (const line of declared.run(await readCall(declared, raw)) as AsyncIterable<object>) lines.push(line)
}

describe('an add through the proxy that lacks copies', () => {
  const shortfall = { copies: 1, wanted: 3, causes: ['b is stopped'] }
  const line = { Name: 'a', Hash: cidV0, Size: '1', Warning: '1 of 3 copies is confirmed: b is stopped' }

  it('has a warning if the minimum is reached', async () => {
    const lines: object[] = []
    await add(shortfall, '', lines)
    assert.deepEqual(lines, [line])
  })

  it('fails below the minimum, before its first line unless it reports progress', async () => {
    for (const [query, expected] of [
      ['', []],
      ['silent', []],
      ['progress', [line]]
    ] as const) {
      const lines: object[] = []
      const message = new RegExp(`^${cidV0} has fewer copies than the minimum of 2.*b is stopped`)
      await assert.rejects(add({ ...shortfall, minimum: 2 }, query, lines), { message })
      assert.deepEqual(lines, expected)
    }
  })
})
