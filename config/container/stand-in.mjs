#!/usr/bin/env node
/**
 * Answers on the port of the REST API while `supervise.sh` runs no daemon. `/health` succeeds, so that Kubernetes does not restart the container, and
 * every other request gets the reason. Usage: stand-in.mjs STATE MESSAGE
 */

import { createServer } from 'node:http'

const [state, message] = process.argv.slice(2)
const [, host = '127.0.0.1', port = '9094'] =
  /\/([^/]+)\/tcp\/(\d+)/.exec(process.env.CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS ?? '') ?? []

console.error(message)
createServer(({ url }, response) => {
  if (url === '/health') response.writeHead(204).end()
  else {
    const headers = { 'content-type': 'application/json', 'x-quorate-container': state }
    response.writeHead(503, headers).end(JSON.stringify({ code: 503, message }))
  }
})
  .on('error', (error) => console.error(`cannot answer health checks: ${error.message}`))
  .listen(Number(port), host)
// The container must also stay if the port is in use.
setInterval(() => undefined, 3_600_000)
