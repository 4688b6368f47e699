/** What the audit log and the access log record, tested with the REST API. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import type { StoredToken } from '@quorate/ports'
import type { RestApiSection } from '../../config/src/sections/api.ts'
import { temporaryFolder } from '../../config/test/temporary-folder.ts'
import { clusterTokens } from '../../service/src/cluster/access/cluster-tokens.ts'
import { ApiServer } from '../../service/test/api/rest/api-server.ts'
import { until } from '../../service/test/cluster/consensus/fakes.ts'

async function start(context: TestContext, config: Partial<RestApiSection> = {}, onRevoke?: () => Promise<void>) {
  const folder = await temporaryFolder(context)
  const [auditLogFile, httpLogFile] = [join(folder, 'audit.log'), join(folder, 'access.log')]
  const records = new Map<string, StoredToken>()
  const tokens = clusterTokens({
    records: () => records,
    create: async (record) => void records.set(record.id, record),
    revoke: onRevoke ?? (async (id) => void records.delete(id))
  })
  const server = await ApiServer.start({}, { auditLogFile, httpLogFile, ...config }, undefined, undefined, tokens)
  const read = (file: string): string => readFileSync(file, { encoding: 'utf8', flag: 'a+' })
  return {
    server,
    tokens,
    reader: await tokens.create({ name: 'ci', role: 'read', expireAtMs: undefined }),
    accessLog: () => read(httpLogFile),
    lines: () =>
      read(auditLogFile)
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line) as Record<string, unknown>),
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]()
  }
}

const bearer = (token: string) => ({ headers: { Authorization: `Bearer ${token}` } })

it('records requests whose caller has left', async (context) => {
  let begun = 0
  await using api = await start(context, { anonymousRole: 'admin' }, () => new Promise(() => begun++))
  const url = `/tokens/${api.reader.id}`
  const request = `DELETE ${url} HTTP/1.1\r\nHost: localhost\r\n\r\n`
  const waiting = connect(api.server.port, '127.0.0.1')
  waiting.write(request)
  await until(() => begun === 1)
  waiting.resetAndDestroy()
  const hasty = connect(api.server.port, '127.0.0.1')
  hasty.write(request, () => hasty.destroy())
  await until(() => api.lines().length === 2 && api.accessLog().match(/ 499 /g)?.length === 2)
  for (const line of api.lines())
    assert.deepEqual([line.url, line.from, line.status, line.error], [url, '127.0.0.1', 499, 'connection-closed'])
})

it('names a token that lacks the role, and keeps admitted requests however many are refused', async (context) => {
  await using api = await start(context, { anonymousRole: 'read', auditLogMegabytes: 0.02 })
  const admin = await api.tokens.create({ name: 'root', role: 'admin', expireAtMs: undefined })
  await api.server.ask('POST', '/peers/transfer', bearer(admin.token))
  for (const options of [{ headers: { Origin: 'https://other.example' } }, {}, bearer(api.reader.token)])
    for (let count = 0; count < 25; count++)
      assert.equal((await api.server.ask('POST', `/peers/transfer?${'x'.repeat(3000)}`, options)).status, 403)
  assert.deepEqual(
    api.lines().map(({ user, role, error, url }) => [user, role, error, String(url).length]),
    [
      ['token root', 'admin', undefined, 15],
      ['token ci', 'read', 'role-missing', 1024]
    ]
  )
  assert.deepEqual(api.server.warnings, ['the audit log leaves out further refused requests of token ci'])
})

it('repeats the secret of a token in no log and no error', async (context) => {
  await using api = await start(context, {}, () => Promise.reject(new Error('a failure that is logged')))
  const { token, id } = api.reader
  const escaped = Buffer.from(token).toString('hex').replaceAll(/../g, '%$&')
  const said: string[] = []
  for (const text of [token, token.slice(0, -3), `x${token}x`, escaped])
    for (const url of [`/tokens/${text}`, `/peers/${text}`, `/tokens/a?b=${text}`, `/tokens/${text}%ff`])
      said.push((await api.server.ask('DELETE', url)).body)
  const client = api.server.client({ log: (line: string) => said.push(line) })
  await assert.rejects(client.tokenRevoke(`Bearer ${token}`), { code: 'token-not-found' })
  await api.server.api.stop()
  const all = [...said, ...api.server.errors, api.accessLog(), JSON.stringify(api.lines())].join('\n')
  assert.ok(api.server.errors.length > 0 && all.includes(`quorate_${id}_***`))
  for (const secret of [token.slice(21, 40), escaped.slice(63, 120)]) assert.ok(!all.includes(secret), all)
})

it('revokes a token by its whole text, and sends only the ID', async (context) => {
  await using api = await start(context)
  await api.server.client().tokenRevoke(api.reader.token)
  assert.deepEqual(api.tokens.list(), [])
  assert.equal(api.lines()[0]?.url, `/tokens/${api.reader.id}`)
})
