/** The methods of WebDAV. */

export const READS = ['OPTIONS', 'GET', 'HEAD', 'PROPFIND'] as const
const WRITES = ['PUT', 'DELETE', 'MKCOL', 'COPY', 'MOVE', 'PROPPATCH', 'LOCK', 'UNLOCK'] as const
export const DAV_METHODS = [...READS, ...WRITES]
export type DavMethod = (typeof DAV_METHODS)[number]
