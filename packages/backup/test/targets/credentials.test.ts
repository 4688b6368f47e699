/** A bucket without fixed keys. The targets get no variable of this process, and each of their endpoints is the server of the test. */

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { inspect } from 'node:util'
import { openTarget } from '../../src/targets/open-target.ts'
import type { TargetOptions } from '../../src/targets/options.ts'
import { stsUrl } from '../../src/targets/s3/web-identity.ts'
import { MockRoles, ROLE_ARN } from '../support/mock-roles.ts'
import { startProxy } from '../support/test-proxy.ts'
import { signal, temporaryFolder } from './target-suite.ts'

const MINUTE_MS = 60_000

async function setUp(t: TestContext) {
  const aws = await new MockRoles().start(t)
  const folder = await temporaryFolder(t)
  const file = async (name: string, text: string): Promise<string> => {
    await writeFile(join(folder, name), text)
    return join(folder, name)
  }
  const web = { AWS_ROLE_ARN: ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE: await file('web', `${aws.webToken}\n`) }
  const container = {
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${aws.url}/container`,
    AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: await file('pod', 'hidden-pod')
  }
  const open = async (env: Record<string, string> = {}, options: TargetOptions = {}) => {
    const all = { create: true, unencrypted: true, retryForMs: 0, env: { ...aws.env, ...env }, ...options }
    const target = await openTarget('s3://bucket/prefix', all).catch((error: unknown) => {
      assert.doesNotMatch(inspect(error), /hidden/)
      throw error
    })
    t.after(() => target[Symbol.asyncDispose]())
    /** @returns the access key that the bucket has accepted */
    return async (): Promise<string | undefined> => {
      await target.put('a', [Buffer.from('a')], signal)
      return aws.used.at(-1)
    }
  }
  return { aws, file, web, container, open }
}

describe('the credentials for a bucket', () => {
  it('come from variables, a web identity, the profile, the container and the instance, in this order', async (t) => {
    const { aws, file, web, container, open } = await setUp(t)
    const [keys, saved] = [aws.create('variables'), aws.create('profile')]
    const lines = `[work]\naws_access_key_id=${saved.AccessKeyId}\naws_secret_access_key=${saved.SecretAccessKey}\naws_session_token=${saved.Token}`
    const env = {}
    const used = []
    for (const more of [
      {},
      container,
      { AWS_PROFILE: 'work', AWS_SHARED_CREDENTIALS_FILE: await file('credentials', lines) },
      web,
      {
        AWS_ACCESS_KEY_ID: keys.AccessKeyId,
        AWS_SECRET_ACCESS_KEY: keys.SecretAccessKey,
        AWS_SESSION_TOKEN: keys.Token
      }
    ])
      used.push(await (await open(Object.assign(env, more)))())
    assert.deepEqual(used, ['instance3', 'container4', 'profile2', 'web5', 'variables1'])
  })

  for (const source of ['instance', 'container', 'web'] as const) {
    it(`are renewed before they expire, once for all requests (${source})`, async (t) => {
      t.mock.timers.enable({ apis: ['Date'], now: Date.now() })
      const { aws, file, open, ...sources } = await setUp(t)
      const write = await open({ instance: {}, ...sources }[source])
      t.mock.timers.tick(54 * MINUTE_MS)
      assert.equal(await write(), `${source}1`)
      aws.webToken = 'hidden-next'
      await file('web', aws.webToken)
      t.mock.timers.tick(2 * MINUTE_MS)
      assert.deepEqual(await Promise.all([write(), write(), write()]), Array(3).fill(`${source}2`))
      assert.equal(aws.issued.size, 2)
    })
  }

  it('outlast an outage of their source for as long as they are valid', async (t) => {
    t.mock.timers.enable({ apis: ['Date'], now: Date.now() })
    const { aws, web, open } = await setUp(t)
    const warnings: string[] = []
    const write = await open(web, { onRetry: (message) => warnings.push(message) })
    aws.outage = [503, '']
    t.mock.timers.tick(56 * MINUTE_MS)
    assert.deepEqual([await write(), await write(), warnings.length], ['web1', 'web1', 1])
    t.mock.timers.tick(5 * MINUTE_MS)
    await assert.rejects(write(), { code: 'unavailable', message: /cannot renew the credentials .* STS .* 503/ })
    aws.outage = undefined
    assert.equal(await write(), 'web2')
  })

  it('are replaced when the bucket says that they have expired, but not without end', async (t) => {
    const { aws, open } = await setUp(t)
    const write = await open()
    aws.issued.set('instance1', 0)
    assert.equal(await write(), 'instance2')
    const expired = aws.create('container')
    aws.issued.set(expired.AccessKeyId, 0)
    aws.outage = [200, JSON.stringify(expired)]
    const env = { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${aws.url}/container` }
    await assert.rejects(open(env), /of the role of the container have expired, and there are no newer ones/)
    aws.issued.clear()
    await assert.rejects(open(env), /refuses the credentials of the role of the container/)
  })

  it('name the cause of a failure, and do not fall back to another identity', async (t) => {
    const { aws, file, web, container, open } = await setUp(t)
    for (const [env, message] of [
      [{ AWS_ACCESS_KEY_ID: 'half' }, /set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY$/],
      [{ AWS_EC2_METADATA_DISABLED: 'true' }, /set AWS_ACCESS_KEY_ID .*AWS_EC2_METADATA_DISABLED turns/],
      [{ ...web, AWS_ROLE_ARN: '' }, /AWS_ROLE_ARN is not/],
      [{ ...web, AWS_ROLE_ARN: 'other' }, /403 AccessDenied: .* trust policy/],
      [{ ...web, AWS_WEB_IDENTITY_TOKEN_FILE: `${web.AWS_WEB_IDENTITY_TOKEN_FILE}.lost` }, /cannot read .*ENOENT/],
      [{ ...web, AWS_WEB_IDENTITY_TOKEN_FILE: await file('empty', '') }, /is empty/],
      [{ ...web, AWS_WEB_IDENTITY_TOKEN_FILE: await file('wrong', 'hidden-wrong') }, /InvalidIdentityToken: the token/],
      [{ ...web, AWS_ENDPOINT_URL_STS: aws.url.replace('http', 'ftp') }, /AWS_ENDPOINT_URL_STS must be/],
      [{ AWS_CONFIG_FILE: await file('wide', '[\0d\0') }, /wide: .* UTF-16/],
      [{ AWS_PROFILE: 'mistyped' }, /the profile mistyped is in no shared file/],
      [{ AWS_CONFIG_FILE: await file('config', '[default]\nsso_session=a') }, /has sso_session/],
      [{ AWS_CONFIG_FILE: await file('login', '[default]\nlogin_session=a') }, /has login_session/],
      [
        { ...container, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: '' },
        /container metadata service answered with status 403/
      ]
    ] as const)
      await assert.rejects(open(env), message)
    aws.outage = [200, '<html>hidden</html>']
    await assert.rejects(open(web), /Invalid response from STS/)
    await assert.rejects(open(container), /does not have the expected fields/)
    assert.equal(aws.issued.size, 0)
  })

  it('are asked for again if the metadata service is busy', async (t) => {
    const { aws, open } = await setUp(t)
    aws.busyCount = 2
    assert.equal(await (await open())(), 'instance1')
  })

  it('go to the endpoint of the profile, unless a variable names one', async (t) => {
    const { aws, file, open } = await setUp(t)
    // If the profile were ignored, the request for Amazon's address would end at this proxy.
    const unset = { AWS_ENDPOINT_URL: '', AWS_ENDPOINT_URL_S3: '', HTTPS_PROXY: aws.url, no_proxy: '127.0.0.1' }
    const profile = async (line: string) => ({ AWS_CONFIG_FILE: await file('config', `[default]\n${line}`) })
    assert.equal(await (await open({ ...unset, ...(await profile(`endpoint_url = ${aws.url}`)) }))(), 'instance1')
    assert.equal(await (await open(await profile('endpoint_url = http://127.0.0.1:1')))(), 'instance2')
    await assert.rejects(open({ ...unset, ...(await profile('services = own')) }), /has services.*AWS_ENDPOINT_URL_S3/)
  })

  it('are asked of STS through the proxy', async (t) => {
    const { aws, web, open } = await setUp(t)
    const proxy = await startProxy(t, Number(new URL(aws.url).port))
    assert.equal(await (await open({ ...web, http_proxy: proxy.url, no_proxy: '' }))(), 'web1')
    assert.match(proxy.seen[0] ?? '', /^POST http:.*\/sts/)
    const tunnel = { AWS_ENDPOINT_URL_STS: aws.url.replace('http', 'https'), no_proxy: '' }
    await assert.rejects(open({ ...web, ...tunnel, https_proxy: new URL(proxy.url).host }), /STS .* https_proxy.* 407/)
  })

  it('are asked of STS in the region of the machine', () => {
    assert.equal(stsUrl({ region: 'a', env: { AWS_REGION: 'cn-north-1' } }).host, 'sts.cn-north-1.amazonaws.com.cn')
    assert.equal(stsUrl({ region: 'a' }).href, 'https://sts.a.amazonaws.com/')
    assert.throws(() => stsUrl({ region: 'a', env: { AWS_REGION: 'b.example/' } }), /is not a region/)
  })
})
