import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { parseLocation } from '../../src/targets/location.ts'
import type { TargetOptions } from '../../src/targets/options.ts'
import { readSettings } from '../../src/targets/s3/settings.ts'

function urlOf(text: string, options: TargetOptions = {}): string {
  const location = parseLocation(text)
  assert.ok(location.type === 's3')
  const { bucketUrl } = readSettings(location, { accessKeyId: 'id', secretAccessKey: 'secret', ...options })
  return `${bucketUrl('eu-west-1')}/${location.prefix}`
}

const targetName = (text: string): string => parseLocation(text).name

describe('the text of a target', () => {
  it('gives the URL of a bucket', () => {
    assert.equal(urlOf('s3://b/x//y/'), 'https://b.s3.eu-west-1.amazonaws.com/x/y/')
    assert.equal(urlOf('s3:s3.amazonaws.com/b.c'), 'https://s3.eu-west-1.amazonaws.com/b.c/')
    assert.equal(urlOf('s3:http://[::1]:9000/b/x'), 'http://[::1]:9000/b/x/')
    assert.equal(urlOf('s3://b', { env: { AWS_ENDPOINT_URL: 'https://s3.example/\r' } }), 'https://s3.example/b/')
    assert.equal(urlOf('s3:s3.example/b', { addressing: 'virtual' }), 'https://b.s3.example/')
    assert.throws(() => urlOf('s3:s3.example/b', { endpoint: 'other.example' }), /names another/)
  })

  it('is refused without repeating a secret', () => {
    for (const text of [
      '',
      's3:',
      's3:/b',
      's3://',
      's3:b',
      's3://b/..',
      '~/a',
      's3://id:sec/ret@b',
      'https://id:sec@h/b'
    ])
      assert.throws(() => targetName(text), { code: 'invalid', message: /^(?!.*id:sec)/ }, text)
  })

  it('has a name that means the same target, or is invalid', async () => {
    const pieces = fc.array(fc.constantFrom('/', '//', 'http://', 'b', 'é', ':', '.', '9', '#', '%'), { maxLength: 8 })
    const property = fc.property(pieces, (words) => {
      let name: string
      try {
        name = targetName(`s3:${words.join('')}`)
      } catch (error) {
        return (error as { code?: string }).code === 'invalid'
      }
      return targetName(name) === name
    })
    await fc.assert(property, { numRuns: 500 })
  })
})
