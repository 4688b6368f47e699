/** Maintenance of a node or a service is a check that stays critical. It has the ID by which `consul maint` finds it. */

import type { Check, CheckDefinition } from '@quorate/config'

/** @param serviceId - empty for the node */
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
