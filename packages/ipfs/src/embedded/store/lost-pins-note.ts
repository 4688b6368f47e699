/** The file by which the embedded node tells its owner that it has lost pins. It stands alone, so that the owner need not load the store. */

import { join } from 'node:path'

/** The owner removes this file when it knows the pins again. @param folder - the folder of the node */
export const lostPinsNoteIn = (folder: string): string => join(folder, 'pins.lost')
