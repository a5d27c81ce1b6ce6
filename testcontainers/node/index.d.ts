import { AbstractStartedContainer, GenericContainer } from "testcontainers";

/** A Keystead node that keeps its keys in memory. */
export class KeysteadContainer extends GenericContainer {
  /** The default image is `keystead:latest`. */
  constructor(image?: string);
  /** Serves this Region in place of us-east-1. */
  withRegion(region: string): this;
  /** Starts with the keys of a seed file: YAML if it is named .yaml or .yml, else TOML. */
  withSeed(file: string): this;
  /** Starts the node and waits until it serves. */
  start(): Promise<StartedKeysteadContainer>;
}

/** A node that serves. If it refuses a request, the promise rejects with its reason. */
export class StartedKeysteadContainer extends AbstractStartedContainer {
  private constructor();
  /** The URL of KMS, IAM and STS. */
  getEndpoint(): string;
  /** The Region that clients must sign for. */
  getRegion(): string;
  /** The access key of the root of account 000000000000. */
  getCredentials(): Credentials;
  /** The argument of `new KMSClient`. */
  getClientConfig(): { endpoint: string; region: string; credentials: Credentials };
  /** Restores the state after the start: the seed's keys, no calls and no faults. */
  reset(): Promise<void>;
  /** All calls or those of one operation, oldest first. */
  getCalls(operation?: string): Promise<Call[]>;
  /** Empties the list of calls. */
  clearCalls(): Promise<void>;
  /** Fails or delays an operation. */
  addFault(fault: Fault): Promise<void>;
  /** Removes all faults. */
  clearFaults(): Promise<void>;
}

export interface Credentials {
  accessKeyId: string;
  secretAccessKey: string;
}

/** An audit record, with the fields of CloudTrail. */
export interface Call {
  eventName: string;
  requestParameters?: Record<string, unknown> | null;
  errorCode?: string;
  [field: string]: unknown;
}

/** A fault needs an error, a delay or both. */
export interface Fault {
  /** A name such as `Decrypt`, or `*` for all operations. */
  operation: string;
  /** A name such as `ThrottlingException`. */
  error?: string;
  delayMs?: number;
  /** The number of calls that the fault affects. Without it the fault stays. */
  times?: number;
}
