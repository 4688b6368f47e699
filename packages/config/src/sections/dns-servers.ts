/** The key `cluster.dns_servers`, which lists the DNS servers that resolve DNSLink names. */

import { isIP, isIPv4, isIPv6 } from 'node:net'
import * as z from 'zod'
import type { Field } from '../field.ts'
import { texts } from '../field-types.ts'

function isServer(text: string): boolean {
  const [, ipv6 = '', ipv4 = '', port] = /^(?:\[(.+)\]|([^:]+)):(\d{1,5})$/.exec(text) ?? []
  if (port === undefined) return isIP(text) !== 0
  return (isIPv6(ipv6) || isIPv4(ipv4)) && Number(port) >= 1 && Number(port) <= 65_535
}

export const dnsServers: Field<readonly string[]> = {
  ...texts(
    [],
    'The DNS servers that this peer uses to resolve [DNSLink](names.md) records. With `[]`, the peer uses the DNS servers of the operating system.',
    {
      omit: true
    }
  ),
  schema: z.array(z.string().refine(isServer)).readonly(),
  allowed: 'a list of IP addresses with optional ports, such as "192.0.2.53" or "[2001:db8::53]:5353"'
}
