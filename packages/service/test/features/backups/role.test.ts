/** Scheduled backups to a bucket without keys. Each address of AWS is the server of the test. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { it } from 'node:test'
import { listen } from '../../../../backup/test/support/mock-bucket.ts'
import { MockRoles } from '../../../../backup/test/support/mock-roles.ts'
import { defaultDocument } from '../../../../config/src/document.ts'
import { loadConfig, readDocument } from '../../../../config/src/load.ts'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import { runInProcess } from '../../../src/features/backups/scheduled/run-in-process.ts'

const document = { ...defaultDocument({ kind: 'embedded' }), backup: { target: 's3://bucket/prefix' } }

it('uses the role of the machine for a scheduled run, unless the section has a key', async (t) => {
  const aws = await new MockRoles().start(t)
  // The object must be changed in place: `fork` does not see one that replaces it, and the run would ask the real metadata service.
  const saved = Object.entries(process.env)
  const clear = (): void => {
    for (const name of Object.keys(process.env)) if (/^(?:AWS_|no_proxy$)/.test(name)) delete process.env[name]
  }
  t.after(() => {
    clear()
    Object.assign(process.env, Object.fromEntries(saved))
  })
  clear()
  Object.assign(process.env, aws.env)
  const inherited = execFileSync(process.execPath, ['-p', 'process.env.AWS_EC2_METADATA_SERVICE_ENDPOINT'])
  assert.equal(inherited.toString().trim(), aws.url)

  const refusing = createServer((_, response) => response.writeHead(400).end())
  const api = { multiaddr: `/ip4/127.0.0.1/tcp/${await listen(t, refusing)}`, basicAuth: 'a:b' }
  const section = readDocument(document, '/peer', {}, 'service.json').backup!
  await runInProcess({ section, api, hasBackups: false }, () => undefined, t.signal)
  assert.deepEqual(new Set(aws.used), new Set(['instance1']))

  const withKey = { ...section, s3Endpoint: aws.url, s3AccessKeyId: 'unknown', s3SecretAccessKey: 'wrong' }
  const { failure } = await runInProcess({ section: withKey, api, hasBackups: false }, () => undefined, t.signal)
  assert.match(failure?.message ?? '', /refuses the credentials\. Check the access key/)
  assert.equal(aws.issued.size, 1)
})

it('does not let the server of a fetched configuration choose where the credentials go', async (t) => {
  const source = createServer((_, response) => response.end(JSON.stringify(document)))
  const folder = await temporaryFolder(t)
  await writeFile(
    join(folder, 'service.json'),
    JSON.stringify({ source: `http://127.0.0.1:${await listen(t, source)}` })
  )
  await assert.rejects(loadConfig(folder, {}), /must not have this section/)
})
