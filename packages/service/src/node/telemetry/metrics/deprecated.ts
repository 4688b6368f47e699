/** Metrics of earlier releases that dashboards and alerts may still read. */

export const deprecatedMetrics = [
  {
    type: 'gauge',
    name: 'quorate_raft_lease_remaining_seconds',
    help: 'Deprecated. Always 0, because each read asks a majority.',
    read: (): number => 0
  }
] as const
