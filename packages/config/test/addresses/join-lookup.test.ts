/** The syntax of `provider=` and `exec=`, and the places in which they may stand. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { joinListText, lookupFault, lookupLabel, parseLookup } from '../../src/addresses/join-lookup.ts'
import { defaultDocument } from '../../src/document.ts'
import type { JsonObject } from '../../src/field.ts'
import { mergeDocuments } from '../../src/files/merge.ts'
import { loadConfig, readDocument } from '../../src/load.ts'
import { temporaryFolder } from '../temporary-folder.ts'

const AWS = 'provider=aws tag_key=k tag_value=v'
const documentWith = (more: JsonObject): JsonObject => mergeDocuments(defaultDocument({ kind: 'embedded' }), more)
const read = (env: Record<string, string>) => readDocument(documentWith({}), '/q', env, 'service.json').cluster

describe('a lookup', () => {
  it('keeps any quoted tag, with the keys in any order', async () => {
    await fc.assert(
      fc.property(fc.string({ minLength: 1 }), fc.string({ unit: 'grapheme' }), (key, value) => {
        const lookup = parseLookup(
          ` "tag_key" = ${JSON.stringify(key)} provider = aws\ttag_value=${JSON.stringify(value)}`
        )
        assert.ok(lookup.kind === 'aws')
        assert.deepEqual([lookup.tagKey, lookup.tagValue], [key, value])
      })
    )
  })

  it('splits a command into words', () => {
    assert.deepEqual(parseLookup(String.raw`exec="/my tools/list" --filter='a "b"' "c\"d" '' C:\e $HOME`), {
      kind: 'exec',
      program: '/my tools/list',
      args: ['--filter=a "b"', 'c"d', '', String.raw`C:\e`, '$HOME']
    })
  })

  it('names its fault', () => {
    const faults = {
      'provider=gce project_name=p': /provider=gce is not built in.*Use exec=COMMAND/,
      [`${AWS} service=ecs`]: /service=ecs is not built in.*exec=/,
      'provider=aws tag_key=k': /needs tag_key and tag_value/,
      'provider=aws tag_key= tag_value=v': /the key tag_key has no value/,
      [`${AWS} w`]: /after the value of the key tag_value is not key=value/,
      [`${AWS} tag_key=again`]: /the key tag_key twice/,
      [`${AWS} regoin=r`]: /the key regoin is not one of/,
      [`${AWS} region="r`]: /quotes do not match/,
      [`${AWS} region=a/b`]: /region=a\/b is not a region/,
      [`${AWS} addr_type=v4`]: /addr_type=v4 is not one of private_v4/,
      [`${AWS} port=65536`]: /port=65536 is not a port/,
      [`${AWS} endpoint=ftp://a`]: /endpoint must be an http/,
      [`${AWS} access_key_id=a`]: /need both/,
      'exec= ': /names no command/,
      'exec=list "a': /quotes of the command/,
      [`exec=${'a'.repeat(20_000)}`]: /more than 16384 characters/
    }
    for (const [text, fault] of Object.entries(faults)) assert.match(lookupFault(text) ?? '', fault)
  })

  it('shows no secret, whatever is wrong around it', async () => {
    const secrets = ['secret_access_key=HIDDEN', 'session_token="HIDDEN=="', 'endpoint=http://a:HIDDEN@b']
    const others = ['provider=aws', 'provider=', 'tag_key=k', 'tag_value=', 'region=', 'exec=list', '"', '=', 'word']
    const pieces = fc.array(fc.tuple(fc.constantFrom(...secrets, ...others), fc.constantFrom(' ', ' ', ',', '\n')))
    await fc.assert(
      fc.property(pieces, (words) => {
        const text = words.flat().join('')
        assert.doesNotMatch(`${lookupLabel(text)} ${lookupFault(text)}`, /HIDDEN/)
      }),
      { numRuns: 2_000 }
    )
    assert.equal(lookupLabel(`${AWS} access_key_id=a secret_access_key=b`), `${AWS} …`)
    assert.throws(
      () => read({ CLUSTER_RETRYJOIN: 'provider=azure secret_access_key=HIDDEN' }),
      ({ message }: Error) => message.includes('provider=azure …') && !message.includes('HIDDEN')
    )
  })

  it('keeps its commas in options and variables', () => {
    const value = joinListText(['a,b', `${AWS},w`, 'exec=list\n  --fields=c,d', 'e'])
    const { retryJoin, wan } = read({ CLUSTER_RETRYJOIN: value, CLUSTER_WAN_RETRYJOIN: `a, ${AWS},w` })
    assert.deepEqual(retryJoin, ['a', 'b', `${AWS},w`, 'exec=list   --fields=c,d', 'e'])
    assert.deepEqual(wan.retryJoin, ['a', `${AWS},w`])
  })

  it('is refused in start_join', () => {
    assert.throws(() => read({ CLUSTER_STARTJOIN: AWS }), /work only in --retry-join/)
  })

  it('is refused in a fetched configuration, and accepted from local files and variables beside it', async (t) => {
    let served: JsonObject = {}
    const server = createServer((_, response) => response.end(JSON.stringify(documentWith(served))))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => server.close().closeAllConnections())
    const folder = await temporaryFolder(t)
    const source = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    await writeFile(join(folder, 'service.json'), JSON.stringify({ source }))
    for (served of [
      { cluster: { retry_join: ['a', 'exec=true'] } },
      { cluster: { wan: { retry_join: AWS } } },
      { retry_join: [' exec = true'] },
      { retry_join_wan: [AWS] }
    ])
      await assert.rejects(loadConfig(folder, {}), /not in a configuration that was fetched/)

    served = { cluster: { retry_join: ['a'] } }
    const file = join(folder, 'local.json')
    await writeFile(file, JSON.stringify({ retry_join_wan: [AWS] }))
    const { cluster } = await loadConfig(folder, { CLUSTER_RETRYJOIN: 'exec=true' }, { files: [file] })
    assert.deepEqual([cluster.retryJoin, cluster.wan.retryJoin], [['exec=true'], [AWS]])
  })
})
