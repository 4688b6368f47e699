/** `provider=aws`. The lookups get no variable of this process, and each of their endpoints is the server of the test. */

import assert from 'node:assert/strict'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { containerCredentialsUrl, instanceMetadataUrl } from '../../../../../backup/src/aws/metadata.ts'
import { parseLookup } from '../../../../../config/src/addresses/join-lookup.ts'
import { temporaryFolder } from '../../../../../config/test/temporary-folder.ts'
import { awsAddresses } from '../../../../src/cluster/members/lookup/aws-instances.ts'
import { ec2Url } from '../../../../src/cluster/members/lookup/aws-settings.ts'
import { xmlTexts } from '../../../../src/cluster/members/lookup/xml-texts.ts'
import { containerAt, endpointsAt, FakeAws, secretOf, tokenOf } from './fake-aws.ts'

const tags = { 'the role': 'a&b, ü' }
const keyOf = (key: string): string => `access_key_id=${key} secret_access_key=${secretOf(key)}`

async function setUp(t: TestContext) {
  const aws = await new FakeAws().listen()
  t.after(() => aws.close())
  aws.instances = [{ tags, privateIp: '10.0.0.1' }]
  const home = await temporaryFolder(t)
  const find = async (keys = '', env: Record<string, string> = {}, timeoutMs = 60_000) => {
    const lookup = parseLookup(`provider=aws tag_key="the role" tag_value="a&b, ü" ${keys}`)
    assert.ok(lookup.kind === 'aws')
    const context = { env: { HOME: home, ...endpointsAt(aws.url), ...env }, signal: t.signal, timeoutMs }
    return await awsAddresses(lookup, context).catch((error: unknown) => {
      assert.doesNotMatch(inspect(error), /hidden/)
      throw error
    })
  }
  return { aws, home, find }
}

describe('provider=aws', () => {
  it('finds the running instances with the tag on all pages, by each type of address', async (t) => {
    const { aws, find } = await setUp(t)
    aws.instances = [
      { tags, privateIp: '10.0.0.1', publicIp: '203.0.113.1' },
      { tags, privateIp: '10.0.0.2', state: 'stopped' },
      { tags: {}, privateIp: '10.0.0.3' },
      { tags: { 'the role': 'other' }, privateIp: '10.0.0.4' },
      { tags, privateIp: '10.0.0.5', ipv6: '2001:db8::5' }
    ]
    assert.deepEqual(await find(), ['10.0.0.1', '10.0.0.5'])
    assert.deepEqual(await find('addr_type=public_v4'), ['203.0.113.1'])
    assert.deepEqual(await find('addr_type=public_v6 port=19096'), ['[2001:db8::5]:19096'])
  })

  it('takes credentials and region from the entry, variables, the shared files, the container and the instance, in this order', async (t) => {
    const { aws, home, find } = await setUp(t)
    await find()
    const container = containerAt(aws.url)
    await find('', container)
    await writeFile(join(home, 'token'), `${container.AWS_CONTAINER_AUTHORIZATION_TOKEN}\n`)
    const inFile = {
      AWS_CONTAINER_AUTHORIZATION_TOKEN: 'old',
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: join(home, 'token')
    }
    await find('', { ...container, ...inFile })
    await mkdir(join(home, '.aws'))
    const profile = (name: string, key: string): string =>
      `[${name}] # one\r\naws_access_key_id = ${key}\r\n; two\r\naws_secret_access_key=${secretOf(key)}\r\n`
    await writeFile(join(home, '.aws/credentials'), `\uFEFF${profile('default', 'FILE')}${profile('work', 'WORK')}`)
    await writeFile(join(home, '.aws/config'), '[default]\nregion = file-1\n[profile work]\nregion = work-1\n')
    await find('', container)
    await find('', { AWS_PROFILE: 'work' })
    const variables = {
      AWS_ACCESS_KEY_ID: 'ASIAENV',
      AWS_SECRET_ACCESS_KEY: secretOf('ASIAENV'),
      AWS_SESSION_TOKEN: tokenOf('ASIAENV'),
      AWS_REGION: 'env-1'
    }
    await find('', variables)
    await find(`region=key-1 ${keyOf('ASIAKEY')} session_token=${tokenOf('ASIAKEY')}`, variables)
    assert.deepEqual(aws.signedBy, [
      'ASIAROLE own-region-1',
      'ASIATASK task-region-1',
      'ASIATASK task-region-1',
      'FILE file-1',
      'WORK work-1',
      'ASIAENV env-1',
      'ASIAKEY key-1'
    ])
  })

  it('gets new credentials when they expire between two pages, and says so if there are none', async (t) => {
    const { aws, find } = await setUp(t)
    aws.instances = [1, 2, 3].map((number) => ({ tags, privateIp: `10.0.0.${number}` }))
    aws.intercept = () => {
      if (aws.signedBy.length === 1) {
        aws.expired.add('ASIAROLE')
        aws.roleKey = 'ASIANEXT'
      }
      return false
    }
    assert.equal((await find('region=r')).length, 3)
    assert.deepEqual(aws.signedBy, ['ASIAROLE r', 'ASIAROLE r', 'ASIANEXT r'])
    aws.expired.add('ASIANEXT')
    await assert.rejects(find(), /RequestExpired\): the credentials of the IAM role have expired/)
  })

  it('says what is missing or wrong, without a secret', async (t) => {
    const { aws, home, find } = await setUp(t)
    await assert.rejects(
      find('addr_type=public_v4'),
      /no running instance in own-region-1 has this tag and a public_v4/
    )
    await assert.rejects(find(`${keyOf('ASIAKEY')} session_token=hidden-wrong`), /of access_key_id are not valid/)
    await assert.rejects(find(`${keyOf('ASIAKEY')} session_token="hidden\\nline"`), /invalid characters/)
    const container = { ...containerAt(aws.url), AWS_CONTAINER_AUTHORIZATION_TOKEN: 'hidden\nline' }
    await assert.rejects(find('', container), /invalid characters/)
    await assert.rejects(find('', { AWS_EC2_METADATA_DISABLED: 'true' }), /neither region= nor AWS_REGION is set/)
    await assert.rejects(find('', { AWS_REGION: 'a.example/' }), /"a.example\/" is not a region/)
    await writeFile(join(home, 'config'), '[default]\nrole_arn = other\n')
    await assert.rejects(find('', { AWS_CONFIG_FILE: join(home, 'config') }), /has role_arn.*Use exec=/)
    aws.roleKey = undefined
    await assert.rejects(find(), /there are no credentials .* the instance has no IAM role/)
  })

  it('gives up on an answer that is no list, a redirect, too long, endless or late', async (t) => {
    const { aws, find } = await setUp(t)
    const answered = (status: number, body: string | Buffer, headers = {}) => {
      aws.intercept = (response) => Boolean(response.writeHead(status, headers).end(body))
      return find(`region=r ${keyOf('KEY')}`)
    }
    await assert.rejects(answered(200, '<html>Log in</html>'), /is not a list of EC2 instances/)
    await assert.rejects(answered(200, '<DescribeInstancesResponse><reservationSet>'), /is not a list/)
    await assert.rejects(answered(307, '', { location: `${aws.url}/other` }), /status 307/)
    await assert.rejects(answered(503, '<Code>RequestLimitExceeded</Code>'), /503 \(RequestLimitExceeded\)/)
    await assert.rejects(answered(200, Buffer.alloc(9 << 20)), /longer than 8388608 bytes/)
    const endless = '<DescribeInstancesResponse><nextToken>a</nextToken></DescribeInstancesResponse>'
    await assert.rejects(answered(200, endless), /on the first 50 pages/)
    aws.intercept = () => true
    await assert.rejects(find(`region=r ${keyOf('KEY')}`, {}, 20), /EC2 at 127\.0\.0\.1:\d+ did not answer within 20ms/)
  })

  it('prefers a configured endpoint to that of AWS', () => {
    const both = { AWS_ENDPOINT_URL: 'http://all', AWS_ENDPOINT_URL_EC2: 'http://ec2' }
    assert.equal(ec2Url({ endpoint: 'http://entry/' }, 'r', both), 'http://entry/')
    assert.equal(ec2Url({ endpoint: undefined }, 'r', both), 'http://ec2/')
    assert.equal(ec2Url({ endpoint: undefined }, 'r', { ...both, AWS_ENDPOINT_URL_EC2: '' }), 'http://all/')
    assert.equal(ec2Url({ endpoint: undefined }, 'cn-north-1', {}), 'https://ec2.cn-north-1.amazonaws.com.cn/')
    const relative = { AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: '/v2/a' }
    assert.equal(containerCredentialsUrl(relative), 'http://169.254.170.2/v2/a')
    assert.equal(
      containerCredentialsUrl({ ...relative, AWS_CONTAINER_CREDENTIALS_FULL_URI: 'http://b/c' }),
      'http://b/c'
    )
    assert.equal(instanceMetadataUrl({ AWS_EC2_METADATA_SERVICE_ENDPOINT: 'http://own/' }), 'http://own')
  })
})

describe('the XML of EC2', () => {
  it('gives back each text, and nothing for a document that is cut off', async () => {
    const escaped = (text: string): string => text.replace(/[<&>]/g, (found) => `&#${found.charCodeAt(0)};`)
    await fc.assert(
      fc.property(fc.array(fc.string()), fc.nat(), (texts, cut) => {
        const items = texts.map((text) => `<a x="1">${escaped(text)}</a><!-- <a> --><b><a>no</a></b><a/>`)
        const xml = `<?xml version="1.0"?><r>${items.join('\n')}</r>`
        assert.deepEqual(xmlTexts(xml, 'r', ['a']), [texts.map((text) => text.trim()).filter(Boolean)])
        assert.equal(xmlTexts(xml.slice(0, cut % xml.length), 'r', ['a']), undefined)
      })
    )
  })

  it('reads past control characters in the tags of an instance', () => {
    assert.deepEqual(xmlTexts('\n<r xmlns="urn:ec2"><b>\x01&#x1B;&#8;</b><a>1</a></r>', 'r', ['a']), [['1']])
  })

  it('refuses elements that are nested too deeply or closed wrongly', () => {
    assert.equal(xmlTexts(`<r>${'<a>'.repeat(40)}${'</a>'.repeat(40)}</r>`, 'r', ['a']), undefined)
    assert.equal(xmlTexts('<r><a></b></r>', 'r', ['a']), undefined)
  })
})
