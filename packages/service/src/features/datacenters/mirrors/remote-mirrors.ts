/** Implements `MirrorsApi` on a client by calling a server, where `mirrors-api.ts` answers. */

import type { MirrorsApi } from '@quorate/ports'
import type { ServerLink } from '../../../client-role/server-link.ts'
import { mirrorMethods } from '../calls.ts'

const POLICY = { ifOff: 'the servers run an older version: upgrade them first' }

export const remoteMirrors = (link: ServerLink): MirrorsApi => ({
  async identity(options = {}) {
    const what = 'read the IDs of the cluster'
    const { clusterId, founding } = await link.call(what, mirrorMethods.identity, null, options, POLICY)
    return { clusterId, ...(founding && { founding }) }
  },
  async decide(from, decision, options = {}) {
    await link.call(`${decision} the copies`, mirrorMethods.decide, { from, decision }, options, POLICY)
  }
})
