/**
 * Serves each tree over WebDAV (RFC 4918, decision 0106). This file only registers the path. The methods are loaded
 * with the first request:
 *
 * - `request.ts` finds the entries that a request names, and checks its conditions and the locks.
 * - `reading.ts`, `writing.ts` and `locking.ts` have the methods, and `properties.ts` those for properties.
 */

import { blockFramesType, type Route, routes } from '@quorate/client/api'
import { peerFor, type RouteServer } from '@quorate/http'
import type { ClusterPeer } from '@quorate/ports'
import type { ContentReader } from '../../../api/rest/content-reader.ts'
import { isWebdav } from '../../../api/rest/webdav-path.ts'
import { DAV_METHODS, READS } from './method-names.ts'

export function webdavRoutes(server: RouteServer, peer: ClusterPeer, reader: ContentReader): void {
  const { app } = server
  app.addHook('onRequest', ({ raw }, _reply, done) => {
    // With this content type, Fastify passes the body on as a stream instead of reading it into memory.
    if (isWebdav(raw.url)) raw.headers['content-type'] = blockFramesType
    done()
  })
  for (const method of DAV_METHODS) {
    if (!app.supportedMethods.includes(method)) app.addHttpMethod(method)
    const { role, ownerRole } = READS.some((read) => read === method) ? routes.filesRead : routes.filesWrite
    for (const path of ['/dav', '/dav/*']) {
      // These routes are not in the client's table, whose types know only the methods of the REST API.
      const route = { ...routes.filesStatus, method, path, role, ownerRole, answer: {} } as Route<
        unknown,
        unknown,
        unknown,
        object
      >
      server.raw(route, async (call, _request, reply) => {
        const { answerDav } = await import('./methods.ts')
        await answerDav(method, { peer: peerFor(peer, call.sender), owners: peer.owners, reader, call, reply })
      })
    }
  }
}
