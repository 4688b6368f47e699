/** How a pin shows that a mirror has copied it from another datacenter (`datacenters/mirrors/plan.ts`). */

/** The keys in the metadata of a copy: the name of the datacenter that it comes from, and the ID of the cluster there. */
export const MIRRORED_FROM = 'mirrored-from'
export const MIRRORED_CLUSTER = 'mirrored-cluster'
