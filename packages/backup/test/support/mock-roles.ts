/** The metadata services and STS on loopback, and a bucket that accepts only the unexpired credentials that they have issued. */

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { devNull } from 'node:os'
import { text } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { AwsV4Signer } from 'aws4fetch'
import { listen, MockBucket } from './mock-bucket.ts'

export const ROLE_ARN = 'arn:aws:iam::1:role/backups'
const refusal = (code: string, message = ''): string =>
  `<Error><Code>${code}</Code><Message>${message}</Message></Error>`
const stsRefusal = (code: string, message = ''): string => `<ErrorResponse>${refusal(code, message)}</ErrorResponse>`

export class MockRoles {
  /** When each access key expires. Its name says which source has issued it. */
  readonly issued = new Map<string, number>()
  /** The access key of each request that the bucket has accepted. */
  readonly used: string[] = []
  webToken = 'hidden-web+token'
  /** If set, all sources of credentials answer with it. */
  outage: readonly [status: number, body: string] | undefined
  /** The number of requests for credentials that get status 503 before the service works. */
  busyCount = 0
  url = ''
  /** Replaces every address and file of AWS. */
  env: Record<string, string> = {}

  async start(t: TestContext): Promise<this> {
    const bucket = new MockBucket()
    const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      const isBucket = request.url?.startsWith('/bucket') === true
      const answer = isBucket ? await this.#refuse(request) : this.#issue(request, await text(request))
      if (answer === undefined) bucket.listener(request, response)
      else response.writeHead(answer[0]).end(answer[1])
    }
    const server = createServer((request, response) => void serve(request, response))
    this.url = `http://127.0.0.1:${await listen(t, server)}`
    this.env = {
      AWS_EC2_METADATA_SERVICE_ENDPOINT: this.url,
      AWS_ENDPOINT_URL_STS: `${this.url}/sts`,
      AWS_ENDPOINT_URL_S3: this.url,
      no_proxy: '*',
      AWS_CONFIG_FILE: devNull,
      AWS_SHARED_CREDENTIALS_FILE: devNull
    }
    return this
  }

  /** Credentials for one hour. */
  create(source: string) {
    const AccessKeyId = `${source}${this.issued.size + 1}`
    const Expiration = new Date(Date.now() + 3_600_000)
    this.issued.set(AccessKeyId, Expiration.getTime())
    return {
      AccessKeyId,
      SecretAccessKey: `hidden/${AccessKeyId}`,
      Token: `hidden+${AccessKeyId}`,
      Expiration: Expiration.toISOString()
    }
  }

  #issue({ method, url, headers }: IncomingMessage, body: string): readonly [number, string] {
    if (this.outage !== undefined) return this.outage
    if (this.busyCount-- > 0) return [503, '']
    if (url?.startsWith('/sts')) {
      const query = new URLSearchParams(body)
      if (query.get('Action') !== 'AssumeRoleWithWebIdentity' || !query.get('RoleSessionName'))
        return [400, stsRefusal('ValidationError')]
      if (query.get('WebIdentityToken') !== this.webToken)
        return [400, stsRefusal('InvalidIdentityToken', body.replaceAll('&', '&amp;'))]
      if (query.get('RoleArn') !== ROLE_ARN) return [403, stsRefusal('AccessDenied')]
      const { Token: SessionToken, ...others } = this.create('web')
      const fields = Object.entries({ ...others, SessionToken }).map(([name, value]) => `<${name}>${value}</${name}>`)
      return [
        200,
        `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>${fields.join('')}</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`
      ]
    }
    if (url === '/container')
      return headers.authorization === 'hidden-pod' ? [200, JSON.stringify(this.create('container'))] : [403, '']
    if (method === 'PUT' && url === '/latest/api/token') return [200, 'hidden-session']
    if (headers['x-aws-ec2-metadata-token'] !== 'hidden-session') return [401, '']
    if (url === '/latest/meta-data/iam/security-credentials/') return [200, 'backups']
    return url === '/latest/meta-data/iam/security-credentials/backups'
      ? [200, JSON.stringify(this.create('instance'))]
      : [404, '']
  }

  async #refuse({ method = '', url, headers }: IncomingMessage): Promise<readonly [number, string] | undefined> {
    const [, key = '', region = '', names = ''] =
      /Credential=(\w+)\/\d+\/([^/]+).* SignedHeaders=(\S+),/.exec(headers.authorization ?? '') ?? []
    const expected = await new AwsV4Signer({
      ...{ method, url: this.url + url, service: 's3', region, datetime: String(headers['x-amz-date']) },
      ...{ accessKeyId: key, secretAccessKey: `hidden/${key}`, sessionToken: `hidden+${key}` },
      headers: names.split(';').map((name): [string, string] => [name, String(headers[name])])
    }).authHeader()
    const expiresAtMs = this.issued.get(key)
    if (expiresAtMs === undefined || headers.authorization !== expected)
      return [403, refusal('AccessDenied', `hidden+${key}`)]
    if (Date.now() >= expiresAtMs) return [400, refusal('ExpiredToken')]
    this.used.push(key)
    return undefined
  }
}
