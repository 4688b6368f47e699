/** The support for HTTP proxies, which `quorate-ctl --proxy` shares with backups in S3. */

export { Connections } from './targets/s3/connections.ts'
export { parseProxy } from './targets/s3/proxy.ts'
