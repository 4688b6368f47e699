/**
 * Maintenance mode of a node or a service is represented by a check that is always critical. The check has the same ID
 * as in Consul, so that `consul maint` finds it.
 */

import type { Check, CheckDefinition } from '@quorate/config'

/** Returns the ID of the maintenance check of a service, or of the whole node if `serviceId` is empty. */
export const maintenanceId = (serviceId: string): string =>
  serviceId === '' ? '_node_maintenance' : `_service_maintenance:${serviceId}`

export const isMaintenance = ({ id, serviceId }: Pick<Check, 'id' | 'serviceId'>): boolean =>
  id === maintenanceId(serviceId)

export const maintenanceCheck = (serviceId: string, reason: string): CheckDefinition => ({
  id: maintenanceId(serviceId),
  name: `${serviceId === '' ? 'Node' : 'Service'} Maintenance Mode`,
  notes: reason || 'No reason was given.',
  serviceId,
  probe: { type: 'maintenance' },
  initialStatus: 'critical',
  deregisterAfterMs: 0
})
