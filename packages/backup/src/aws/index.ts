/** Credentials of AWS and requests to its metadata services, for S3 targets and for the service's lookup of EC2 instances. */

export {
  type FoundCredentials,
  indirectKey,
  keysInProfile,
  keysInVariables,
  profileName,
  readProfile
} from './local-credentials.ts'
export { ownRegion, roleCredentials } from './metadata.ts'
export { type AwsAnswer, type AwsContext, awsRequest } from './request.ts'
