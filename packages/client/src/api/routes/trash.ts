/**
 * The routes that list, restore and purge the removed pins in the trash. IPFS Cluster's API has none of these routes.
 */

import { removedPinCodec, trashOutcomeCodec, trashQuery } from '../trash-codec.ts'
import { route, streamOf } from './declare.ts'

export const trashRoutes = {
  removedPins: route('GET', '/trash', {
    role: 'read',
    ownerRole: 'read',
    query: trashQuery,
    answer: streamOf(removedPinCodec),
    meaning: 'Lists the removed pins in the trash.'
  }),
  restorePins: route('POST', '/trash/restore', {
    role: 'pin',
    ownerRole: 'pin',
    query: trashQuery,
    answer: streamOf(trashOutcomeCodec),
    meaning: 'Restores the selected pins from the trash.'
  }),
  purgePins: route('DELETE', '/trash', {
    role: 'admin',
    ownerRole: 'pin',
    query: trashQuery,
    answer: streamOf(removedPinCodec),
    meaning: 'Permanently deletes the selected pins from the trash. The peers stop keeping content for these pins.'
  })
}
