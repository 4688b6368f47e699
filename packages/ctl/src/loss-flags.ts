/** The option with which `peers rm` and `force-leave` give up the content of a peer that is down. */

export const lossFlags = {
  'allow-loss': { type: 'boolean', describe: 'Remove a peer that is down even if it may have the only copy of content' }
} as const
