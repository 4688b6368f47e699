/** The option with which a change of a tree overrides the locks of WebDAV clients. */

export const lockFlag = {
  'break-locks': { type: 'boolean', describe: 'Also change files that a WebDAV client has locked' }
} as const
