/** The OpenAPI document describes what the REST API does: each of its operations is called. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ApiServer, cidV1, peerA } from './api-server.ts'

interface Operation {
  readonly operationId: string
  readonly parameters?: readonly { readonly name: string; readonly in: string }[]
  readonly responses: Readonly<
    Record<string, { readonly content?: Readonly<Record<string, { readonly schema?: Schema }>> }>
  >
}

interface Schema {
  /** With `null` as the second, if that is allowed. */
  readonly type?: string | readonly string[]
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
  readonly additionalProperties?: Schema
}

/** Routes that need a body, a group of nodes, the names, a tree or the events, or whose answer does not end. */
const skipped =
  /^(add|pinMany|peerAdd|events|agent|members|join|leave|forceLeave|log|reload|datacenters|healthReachability|token|userToken|invit|admit|name|upload|(begin|cancel)Upload|download|contentIpns|owner(Create|Set)|denial(Add|Remove|Resolve|Variants)|erase|policySet|ownOwner|files|sync|openVersion|versionPart|publishVersion|rollBack|follow|unfollow|backup(Blocks|Names|Owners|Publish|Stored|Restore))/i
const samples: Readonly<Record<string, string>> = { cid: cidV1, peer: peerA, name: 'ping', path: cidV1, kind: 'tokens' }
/** `/ls` gets an empty directory that is inlined in its CID. */
const queryFor = (path: string): string =>
  path.startsWith('/trash') ? '?all=true' : path === '/ls' ? '?path=/ipfs/bafyaabakaieac' : ''

function assertMatches(schema: Schema, value: unknown, at: string): void {
  const [type, other] = [schema.type].flat()
  if (type === undefined) return
  if (value === null) assert.equal(other, 'null', `${at} is null`)
  else if (type === 'array') {
    assert.ok(Array.isArray(value), at)
    for (const item of value) assertMatches(schema.items ?? {}, item, `${at}[]`)
  } else if (type === 'object') {
    for (const [key, member] of Object.entries(value as object)) {
      const described = schema.additionalProperties ?? schema.properties?.[key]
      assert.ok(described !== undefined, `${at}.${key} is not described`)
      assertMatches(described, member, `${at}.${key}`)
    }
  } else assert.equal(typeof value, type === 'integer' ? 'number' : type, at)
}

it('the OpenAPI document matches the answers of the API', async () => {
  await using server = await ApiServer.start()
  const { status, body } = await server.ask('GET', '/openapi.json')
  assert.equal(status, 200)
  const { openapi, paths } = JSON.parse(body) as {
    openapi: string
    paths: Record<string, Record<string, Operation>>
  }
  assert.equal(openapi, '3.1.0')
  const called: string[] = []
  for (const [path, operations] of Object.entries(paths)) {
    for (const [method, { operationId, parameters = [], responses }] of Object.entries(operations)) {
      const inPath = parameters.filter((parameter) => parameter.in === 'path').map(({ name }) => name)
      assert.deepEqual(
        [...path.matchAll(/{(\w+)}/g)].map(([, name]) => name),
        inPath,
        path
      )
      if (skipped.test(operationId)) continue
      const target = path.replaceAll(/{(\w+)}/g, (_text, name: string) => samples[name] ?? 'x')
      const answer = await server.ask(method.toUpperCase(), target + queryFor(path))
      const described = responses[String(answer.status)]
      assert.ok(described !== undefined, `${operationId} answers with ${answer.status}: ${answer.body}`)
      for (const [type, { schema = {} }] of Object.entries(described.content ?? {})) {
        assert.equal(answer.headers['content-type'], type, operationId)
        if (type !== 'application/json') continue
        for (const line of answer.body.split('\n').filter(Boolean)) assertMatches(schema, JSON.parse(line), operationId)
      }
      called.push(operationId)
    }
  }
  assert.ok(called.length > 30, String(called))
})
