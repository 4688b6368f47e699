/** The REST routes for denying and erasing content. The ID of a share stands for the shared content. */

import { BadRequestError, checkDenial, isTreeLabel, routes } from '@quorate/client/api'
import { confirmAdmitted, type RouteServer } from '@quorate/http'
import type { ClusterPeer } from '@quorate/ports'
import { contentOfShare } from '@quorate/rules'

export function denialRoutes(server: RouteServer, { peer }: { readonly peer: ClusterPeer }): void {
  server.pages(routes.denials, ({ signal }) => peer.denials.list({ signal }))
  server.object(
    routes.denialAdd,
    async ({ body: { cid: given, path = '', reason, hashTimeoutMs }, by, sender, signal }) => {
      if ((given === undefined) === (path === '' || isTreeLabel(path)))
        throw new BadRequestError('the body must have either "cid" or "path"')
      checkDenial({ cid: given ?? '', path, reason })
      const cid = await contentOfShare(peer, given ?? (await peer.denials.find(path, 'add', { signal })), signal)
      const confirm = () => confirmAdmitted(sender, signal)
      await confirm()
      return await peer.denials.add({ cid, path, reason, by }, { signal, hashTimeoutMs, confirm })
    }
  )
  server.object(routes.denialRemove, ({ params, signal }) => peer.denials.remove(params.cid, { signal }))
  server.object(routes.denialRemovePath, async ({ query, sender, signal }) => {
    if (query.path === '') throw new BadRequestError('the parameter path is missing')
    const cid = await peer.denials.find(query.path, 'remove', { signal })
    await confirmAdmitted(sender, signal)
    return await peer.denials.remove(cid, { signal })
  })
  server.object(routes.denialResolve, async ({ query, signal }) => {
    if (query.path === '') throw new BadRequestError('the parameter path is missing')
    return { cid: await peer.denials.find(query.path, 'add', { signal }) }
  })
  server.pages(routes.denialVariants, async function* ({ params, query, signal }) {
    const cid = await contentOfShare(peer, params.cid, signal)
    for await (const line of peer.denials.reportVariants(cid, { ...query, signal })) yield [line]
  })
  server.pages(routes.erase, async function* ({ body, by, sender, signal }) {
    const { cid: given, path = '', reason = '', ...options } = body
    if (given === undefined && (path === '' || isTreeLabel(path)))
      throw new BadRequestError('the body must have "cid" or "path"')
    const cid = await contentOfShare(peer, given ?? (await peer.denials.find(path, 'add', { signal })), signal)
    const confirm = () => confirmAdmitted(sender, signal)
    for await (const report of peer.takedown.erase({ cid, path, reason, by }, { ...options, signal, confirm }))
      yield [report]
  })
}
