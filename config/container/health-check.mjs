#!/usr/bin/env node
/**
 * The health check of the container: exits with 0 if the REST API answers. With the argument `ready`, the peer must also be able to read and write
 * pins. That is not the default, because an orchestrator that restarts peers without a majority keeps them from finding one.
 */

import { isIPv6 } from 'node:net'

const { QUORATE_HEALTH_URL, CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS = '', CLUSTER_RESTAPI_SSLCERTFILE } = process.env
const [, listen = '127.0.0.1', port = '9094'] =
  /\/([^/]+)\/tcp\/(\d+)/.exec(CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS) ?? []
const host = { '0.0.0.0': '127.0.0.1', '::': '::1' }[listen] ?? listen
const base =
  QUORATE_HEALTH_URL ||
  `${CLUSTER_RESTAPI_SSLCERTFILE ? 'https' : 'http'}://${isIPv6(host) ? `[${host}]` : host}:${port}`
const url = `${base.replace(/\/$/, '')}${process.argv[2] === 'ready' ? '/health/ready' : '/health'}`

const fail = (reason) => {
  console.error(`${url}: ${reason}`)
  process.exitCode = 1
}

// The certificate has the public name of the peer, and the request contains no secret.
const options = { rejectUnauthorized: false, agent: false, signal: AbortSignal.timeout(8_000) }
process
  .getBuiltinModule(url.startsWith('https:') ? 'node:https' : 'node:http')
  .get(url, options, (response) => {
    if (response.statusCode < 300) return response.resume()
    fail(`status ${response.statusCode}`)
    return response.pipe(process.stderr)
  })
  .on('error', (error) => fail(error.message))
