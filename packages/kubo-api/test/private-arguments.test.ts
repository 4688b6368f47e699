/** Which requests are kept from Kubo because they name private content. */

import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import { it } from 'node:test'
import { ApiError } from '@quorate/client/api'
import { privateArgument } from '../src/private-arguments.ts'

const SECRET = 'QmTTsPLMeiBBxKEW8Ecz58bWzivjSM6wmwgrz4BZvQLhnN'
const PUBLIC = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'

const find = (url: string, mayReveal = async (cid: string) => cid !== SECRET) =>
  privateArgument({ mayReveal }, { url } as IncomingMessage, new AbortController().signal)

it('finds a private CID in each spelling, for the commands that would send it', async () => {
  const commands = [
    `cat?arg=${PUBLIC}&arg=${SECRET}`,
    `cat/${SECRET}`,
    `ls?arg=/ipfs/${SECRET}/a`,
    `dag/get?arg=ipfs://${SECRET}`,
    `files/cp?arg=/ipfs/${SECRET}&arg=/copy`,
    `routing/findprovs?arg=${SECRET}`
  ]
  for (const url of [...commands.map((command) => `/api/v0/${command}`), `/ipfs/${SECRET}/a`])
    assert.equal(await find(url), SECRET, url)
  for (const command of [`cat?arg=${PUBLIC}`, `cid/base32?arg=${SECRET}`, `files/stat?arg=/${SECRET}`])
    assert.equal(await find(`/api/v0/${command}`), undefined, command)
})

it('does not guess without a server, except on a storing member', async () => {
  const url = `/api/v0/cat?arg=${PUBLIC}`
  assert.equal(await find(url, () => Promise.reject(new ApiError('no-leader', 'none'))), PUBLIC)
  assert.equal(await find(url, () => Promise.reject(new ApiError('forbidden', 'only stores'))), undefined)
})
