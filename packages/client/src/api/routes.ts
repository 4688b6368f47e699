/**
 * Every route of the HTTP API, from the declarations in `routes/`. Both the server and the client use them, so they
 * cannot disagree.
 *
 * @see https://ipfscluster.io/documentation/reference/api/
 */

import { agentRoutes } from './routes/agent.ts'
import { backupRoutes } from './routes/backups.ts'
import { contentRoutes } from './routes/content.ts'
import { denialRoutes } from './routes/denials.ts'
import { fileRoutes } from './routes/files.ts'
import { healthRoutes } from './routes/health.ts'
import { nameRoutes } from './routes/names.ts'
import { nodeRoutes } from './routes/node.ts'
import { ownerRoutes } from './routes/owners.ts'
import { peerRoutes } from './routes/peers.ts'
import { pinRoutes } from './routes/pins.ts'
import { policyRoutes } from './routes/policy.ts'
import { syncRoutes } from './routes/sync.ts'
import { tokenRoutes } from './routes/tokens.ts'
import { uploadRoutes } from './routes/uploads.ts'

/** The routes by name, in the order of the tables in `docs/reference/api-*.md`. */
export const routes = {
  ...nodeRoutes,
  ...peerRoutes,
  ...agentRoutes,
  ...pinRoutes,
  ...healthRoutes,
  ...tokenRoutes,
  ...policyRoutes,
  ...ownerRoutes,
  ...denialRoutes,
  ...nameRoutes,
  ...backupRoutes,
  ...contentRoutes,
  ...fileRoutes,
  ...syncRoutes,
  ...uploadRoutes
}

export type Routes = Readonly<typeof routes>
