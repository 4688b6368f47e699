/** The dialog that tells the user how to open the tree in a file manager or another WebDAV client. */

import { baseUrl } from '../api.ts'
import { copyText, Dialog } from '../dialog.tsx'
import { Field } from '../parts.tsx'

const address = `${baseUrl}/dav/`

export const WebdavDialog = () => (
  <Dialog title="Connect with WebDAV">
    <p>Open these files in a file manager, rclone or another WebDAV program.</p>
    <Field label="Address" readOnly value={address} onFocus={({ currentTarget }) => currentTarget.select()} />
    <p>
      <button type="button" onClick={() => void copyText(address, 'Address')}>
        Copy address
      </button>
    </p>
    <p>
      Give any user name, and your access token as the password.{' '}
      <a href="manual/start/webdav.html" target="_blank" rel="noopener">
        The guide
      </a>{' '}
      has the steps for each program.
    </p>
  </Dialog>
)
