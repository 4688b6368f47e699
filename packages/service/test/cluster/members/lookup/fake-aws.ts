/** A small server that answers as EC2 and the metadata services do. It checks signatures with code of its own. */

import { createHash, createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

export interface Instance {
  readonly tags: Readonly<Record<string, string>>
  readonly privateIp: string
  readonly publicIp?: string
  readonly ipv6?: string
  /** @default 'running' */
  readonly state?: string
}

/** The secret key and the session token that belong to an access key. */
export const secretOf = (key: string): string => `hidden/secret+${key}`
export const tokenOf = (key: string): string => `hidden-token-${key}==`

const SESSION = 'hidden-session'
const CONTAINER_TOKEN = 'hidden-container-token'
/** The filter is applied to each page, as EC2 does, so pages may be empty. */
const PAGE_SIZE = 2

export class FakeAws {
  instances: readonly Instance[] = []
  /** The access key of the role. Keys that begin with `ASIA` need their session token. */
  roleKey: string | undefined = 'ASIAROLE'
  readonly expired = new Set<string>()
  /** The access key and the region of each request to EC2. */
  readonly signedBy: string[] = []
  /** Called for each request to EC2. @returns whether it has taken over the response */
  intercept: (response: ServerResponse) => boolean = () => false
  url = ''
  readonly #server = createServer((request, response) => void this.#serve(request, response))

  async listen(port = 0): Promise<this> {
    await once(this.#server.listen(port, '127.0.0.1'), 'listening')
    this.url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
    return this
  }

  close(): void {
    this.#server.close().closeAllConnections()
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await text(request)
    if (request.method === 'POST' && this.intercept(response)) return
    const [status, answer] = request.method === 'POST' ? this.#ec2(request, body) : this.#metadata(request)
    response.writeHead(status).end(answer)
  }

  #metadata({ method, url, headers }: IncomingMessage): [number, string] {
    const credentials = (key: string): [number, string] => [
      200,
      JSON.stringify({ AccessKeyId: key, SecretAccessKey: secretOf(key), Token: tokenOf(key) })
    ]
    if (url === '/container/credentials')
      return headers.authorization === CONTAINER_TOKEN ? credentials('ASIATASK') : [403, '']
    if (url === '/container/task') return [200, '{"TaskARN": "arn:aws:ecs:task-region-1:1:task/a/b"}']
    if (method === 'PUT' && url === '/latest/api/token')
      return headers['x-aws-ec2-metadata-token-ttl-seconds'] ? [200, SESSION] : [400, '']
    if (headers['x-aws-ec2-metadata-token'] !== SESSION) return [401, '']
    if (url === '/latest/dynamic/instance-identity/document') return [200, '{"region": "own-region-1"}']
    if (this.roleKey === undefined) return [404, '']
    if (url === '/latest/meta-data/iam/security-credentials/') return [200, 'peers']
    return url === '/latest/meta-data/iam/security-credentials/peers' ? credentials(this.roleKey) : [404, '']
  }

  #ec2(request: IncomingMessage, body: string): [number, string] {
    const { headers } = request
    const refuse = (status: number, code: string): [number, string] => [
      status,
      `<Response><Errors><Error><Code>${code}</Code><Message>${JSON.stringify(headers)}</Message></Error></Errors></Response>`
    ]
    const [, key = '', scope = '', names = '', signature] =
      /Credential=(\w+)\/(\S+), SignedHeaders=(\S+), Signature=(\w+)/.exec(headers.authorization ?? '') ?? []
    this.signedBy.push(`${key} ${scope.split('/')[1]}`)
    const hash = (data: string): string => createHash('sha256').update(data).digest('hex')
    const lines = names.split(';').map((name) => `${name}:${String(headers[name])}`)
    const canonical = ['POST', request.url, '', ...lines, '', names, hash(body)].join('\n')
    const signed = ['AWS4-HMAC-SHA256', String(headers['x-amz-date']), scope, hash(canonical)].join('\n')
    const expected = [...scope.split('/'), signed].reduce<Buffer>(
      (hmacKey, data) => createHmac('sha256', hmacKey).update(data).digest(),
      Buffer.from(`AWS4${secretOf(key)}`)
    )
    const token = key.startsWith('ASIA') ? tokenOf(key) : undefined
    if (signature !== expected.toString('hex') || headers['x-amz-security-token'] !== token || !scope.includes('/ec2/'))
      return refuse(401, 'AuthFailure')
    return this.expired.has(key) ? refuse(400, 'RequestExpired') : [200, this.#page(new URLSearchParams(body))]
  }

  #page(query: URLSearchParams): string {
    const start = Number(query.get('NextToken')?.replace('from&', '') ?? 0)
    const matches = ({ tags, state = 'running' }: Instance): boolean =>
      [1, 2].every((at) => {
        const name = query.get(`Filter.${at}.Name`) ?? ''
        const value = name === 'instance-state-name' ? state : tags[name.replace(/^tag:/, '')]
        return value === query.get(`Filter.${at}.Value.1`)
      })
    const element = (name: string, inner: string | undefined): string =>
      inner === undefined ? `<${name}/>` : `<${name}>${inner}</${name}>`
    const list = (name: string, inner: string): string => element(name, element('item', inner))
    const reservation = ({ privateIp, publicIp, ipv6 }: Instance): string => {
      const second = element('privateIpAddress', '192.0.2.99') + list('ipv6AddressesSet', element('ipv6Address', ipv6))
      const own = element('privateIpAddress', privateIp) + element('ipAddress', publicIp)
      return element('item', list('instancesSet', list('networkInterfaceSet', second) + own))
    }
    const end = start + PAGE_SIZE
    return `<?xml version="1.0" encoding="UTF-8"?>
<DescribeInstancesResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/">
  ${element('reservationSet', this.instances.slice(start, end).filter(matches).map(reservation).join('\n'))}
  ${element('nextToken', end < this.instances.length ? `from&amp;${end}` : undefined)}
</DescribeInstancesResponse>`
  }
}

/** The variables that replace each address of AWS by a {@link FakeAws}. */
export const endpointsAt = (url: string): Record<string, string> => ({
  AWS_ENDPOINT_URL_EC2: url,
  AWS_EC2_METADATA_SERVICE_ENDPOINT: url
})

/** The further variables of a container. */
export const containerAt = (url: string): Record<string, string> => ({
  AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/container/credentials`,
  AWS_CONTAINER_AUTHORIZATION_TOKEN: CONTAINER_TOKEN,
  ECS_CONTAINER_METADATA_URI_V4: `${url}/container`
})
