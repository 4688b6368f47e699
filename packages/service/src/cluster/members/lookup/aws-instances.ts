/**
 * Lists the addresses of the running EC2 instances that have a given tag, using the action `DescribeInstances`. Called
 * by `join-found.ts`.
 *
 * When EC2 refuses a request, only its error code is shown. EC2's message may quote the request, including the session
 * token.
 */

import { isIP } from 'node:net'
import {
  type AwsAnswer,
  type AwsContext,
  awsRequest,
  type FoundCredentials,
  withProfileEndpoint
} from '@quorate/backup/aws'
import type { AwsLookup } from '@quorate/config'
import { AwsV4Signer } from 'aws4fetch'
import { formatEndpoint } from '../../network/port-probe.ts'
import { ec2Url, findCredentials, findRegion } from './aws-settings.ts'
import { xmlTexts } from './xml-texts.ts'

const REQUEST_TIMEOUT_MS = 15_000
/** No further page is requested after this time. */
const PAGING_TIMEOUT_MS = 60_000
const PAGE_SIZE = 200
const MAX_PAGES = 50
/** No further page is requested once this many addresses are found, because one attempt joins only a few nodes. */
const ENOUGH_ADDRESSES = 10_000

const ADDRESS_PATHS = {
  private_v4: 'privateIpAddress',
  public_v4: 'ipAddress',
  public_v6: 'networkInterfaceSet/item/ipv6AddressesSet/item/ipv6Address'
} as const

/** Matches the error codes that fresh credentials may fix. EC2 also reports an expired session as `RequestExpired`. */
const STALE = /^(?:RequestExpired|ExpiredToken|ExpiredTokenException|AuthFailure)$/

/**
 * Looks up the addresses of the matching instances.
 *
 * @returns at least one address
 * @throws {Error} if the lookup fails or finds nothing. The message contains no secret
 */
export async function awsAddresses(lookup: AwsLookup, context: AwsContext): Promise<readonly string[]> {
  const region = await findRegion(lookup, context)
  const url = ec2Url(lookup, region, lookup.endpoint === undefined ? await withProfileEndpoint(context.env, 'EC2') : {})
  let credentials = await findCredentials(lookup, context)
  const readPage = async (token: string | undefined): Promise<string> => {
    const send = () => signedRequest({ url, region, credentials, body: query(lookup, token) }, context)
    let answer = await send()
    if (STALE.test(errorCode(answer) ?? '')) {
      const refused = credentials
      credentials = await findCredentials(lookup, context)
      if (credentials.accessKeyId !== refused.accessKeyId || credentials.sessionToken !== refused.sessionToken)
        answer = await send()
    }
    if (answer.status !== 200) throw new Error(refusal(answer, credentials))
    return answer.text
  }

  const paths = [`reservationSet/item/instancesSet/item/${ADDRESS_PATHS[lookup.addressType]}`, 'nextToken']
  const deadlineMs = performance.now() + PAGING_TIMEOUT_MS
  let addresses: string[] = []
  let token: string | undefined
  let pages = 0
  // A page may be empty although more pages follow, because EC2 applies the filter after it has split the list into
  // pages.
  do {
    const [found, tokens] = xmlTexts(await readPage(token), 'DescribeInstancesResponse', paths) ?? []
    if (found === undefined) throw new Error(`the answer of ${new URL(url).host} is not a list of EC2 instances`)
    addresses = addresses.concat(found.filter((address) => isIP(address) > 0))
    token = tokens?.[0]
    pages++
  } while (
    token !== undefined &&
    pages < MAX_PAGES &&
    addresses.length < ENOUGH_ADDRESSES &&
    performance.now() < deadlineMs
  )
  if (addresses.length === 0) {
    const scanned = token === undefined ? '' : ` on the first ${pages} pages`
    throw new Error(`no running instance in ${region} has this tag and a ${lookup.addressType} address${scanned}`)
  }
  const { port } = lookup
  return addresses.map((address) => (port === undefined ? address : formatEndpoint({ host: address, port })))
}

const query = ({ tagKey, tagValue }: AwsLookup, token: string | undefined): string =>
  new URLSearchParams({
    Action: 'DescribeInstances',
    Version: '2016-11-15',
    'Filter.1.Name': `tag:${tagKey}`,
    'Filter.1.Value.1': tagValue,
    'Filter.2.Name': 'instance-state-name',
    'Filter.2.Value.1': 'running',
    MaxResults: String(PAGE_SIZE),
    ...(token === undefined ? {} : { NextToken: token })
  }).toString()

interface Unsigned {
  readonly url: string
  readonly region: string
  readonly credentials: FoundCredentials
  readonly body: string
}

async function signedRequest({ url, region, credentials, body }: Unsigned, context: AwsContext): Promise<AwsAnswer> {
  const { accessKeyId, secretAccessKey, sessionToken, origin } = credentials
  // Check the characters here, because the error for an invalid HTTP header would quote the credentials.
  if (/[^!-~]/.test(accessKeyId + (sessionToken ?? '')))
    throw new Error(`the credentials of ${origin} contain spaces or other invalid characters`)
  const { method, headers } = await new AwsV4Signer({
    ...{ url, region, body, accessKeyId, secretAccessKey, service: 'ec2', allHeaders: true },
    ...(sessionToken === undefined ? {} : { sessionToken }),
    headers: { 'content-type': 'application/x-www-form-urlencoded; charset=utf-8' }
  }).sign()
  return await awsRequest({ name: 'EC2', url, method, headers, body, timeoutMs: REQUEST_TIMEOUT_MS }, context)
}

const errorCode = ({ status, text }: AwsAnswer): string | undefined =>
  status === 200 ? undefined : /<Code>([A-Za-z.]{1,64})<\/Code>/.exec(text)?.[1]

function refusal(answer: AwsAnswer, { origin }: FoundCredentials): string {
  const code = errorCode(answer) ?? ''
  const said = `EC2 answered with status ${answer.status}${code && ` (${code})`}`
  if (code.includes('Expired'))
    return `${said}: the credentials of ${origin} have expired, or the clock of this machine is wrong`
  if (code === 'UnauthorizedOperation')
    return `${said}: the credentials of ${origin} do not allow ec2:DescribeInstances`
  if (/^(?:AuthFailure|SignatureDoesNotMatch|InvalidClientTokenId)$/.test(code))
    return `${said}: the credentials of ${origin} are not valid`
  return said
}
