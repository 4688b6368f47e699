import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { command, type ProxyCall } from '../src/commands.ts'
import { flag, integer, noEffect, refused, text } from '../src/options.ts'
import { argumentsOf, readCall } from '../src/read-call.ts'

const VERSION_0 = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'

const declared = command({
  role: 'read',
  args: ['ipfs-path...'],
  readsStdin: true,
  options: {
    'recursive|r': flag(true),
    name: text(),
    depth: integer(-1),
    progress: noEffect,
    nocopy: refused('files are copied', flag(false))
  },
  run: async () => ({})
})

function read(query: string, stdin?: string): Promise<ProxyCall> {
  const body = `--b\r\nContent-Disposition: form-data; name="file"; filename=""\r\n\r\n${stdin}\r\n--b--\r\n`
  const request = Object.assign(Readable.from([Buffer.from(body)]), {
    url: `/api/v0/test?${query}`,
    headers: stdin === undefined ? {} : { 'content-type': 'multipart/form-data; boundary=b' }
  }) as unknown as IncomingMessage
  return readCall(declared, { ...argumentsOf(request), request, signal: new AbortController().signal })
}

describe('a call of the proxy', () => {
  it('has the options in the spellings of real clients, and passes over unknown ones', async () => {
    const optionsOf = async (query: string) => JSON.stringify((await read(`arg=a&${query}`)).options)
    assert.equal(await optionsOf('unknown=1&progress=x&nocopy=False&name='), '{"recursive":true,"depth":-1}')
    assert.equal(await optionsOf('r=False&recursive=0&depth=2&name=n'), '{"recursive":false,"name":"n","depth":2}')
  })

  it('is refused with the name of what is wrong', async () => {
    const refusals = {
      '': /argument "ipfs-path" is required/,
      'arg=a&r=maybe': /could not convert value "maybe" to type "bool" \(for option "-recursive"\)/,
      'arg=a&r=true&recursive=false': /expected key recursive to have only a single value/,
      'arg=a&depth=1.5': /"1.5" to type "int"/,
      'arg=a&nocopy': /--nocopy=true is not supported: files are copied/,
      'arg=a&enc=xml': /--encoding=xml is not supported/,
      'arg=a&timeout=soon': /"soon"/,
      'arg=a&cid-base=base99': /base99/
    }
    for (const [query, message] of Object.entries(refusals)) await assert.rejects(read(query), message)
  })

  it('takes its arguments from standard input, within a limit', async () => {
    assert.deepEqual((await read('', 'a\r\nb\n\nc')).args, ['a', 'b', 'c'])
    assert.deepEqual((await read('arg=a', 'b\nc')).args, ['a', 'b', 'c'])
    await assert.rejects(read('', 'a\n'.repeat(3_000_000)), { code: 'too-large' })
  })

  it('writes CIDs in the base that is asked for', async () => {
    const written = async (query: string) => (await read(`arg=a&${query}`)).cidText(VERSION_0).slice(0, 4)
    assert.equal(await written(''), 'QmUN')
    assert.equal(await written('cid-base=base16'), 'f017')
    assert.equal(await written('upgrade-cidv0-in-output'), 'bafy')
  })

  it('fails only as a bad request', async () => {
    const names = fc.constantFrom('arg', 'r', 'depth', 'nocopy', 'timeout', 'cid-base', 'enc', '__proto__')
    const queries = fc.array(fc.tuple(names, fc.string({ maxLength: 6 })), { maxLength: 4 })
    const check = async (pairs: string[][]): Promise<void> =>
      void (await read(pairs.map((pair) => pair.join('=')).join('&')).catch((error) =>
        assert.equal(error.code, 'bad-request')
      ))
    await fc.assert(fc.property(queries, check), { numRuns: 500 })
  })
})
