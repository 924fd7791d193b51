// The types of the server's responses. A number that may exceed 2^53 is sent as a `Long` string.
// Times are in milliseconds since the epoch.

type Long = string;
type Tone = "good" | "warn" | "bad" | "info" | "plain";
type Query = Record<string, string>;
type Changes = Record<string, string | number | null | undefined>;

/** A point in a chart. A null value marks a time at which the value is unknown. */
type Point = [at: number, value: number | null];
/** `missing` holds sentences that describe the data that the cluster did not provide. */
type Incomplete = { missing: string[] };
type Paged<Row> = { rows: Row[]; page: number; pages: number; total: number };
type TimelineEvent = { id: number; at: number; tone: Tone | "gap"; text: string; why: string };

type About = {
  version: string;
  readOnly: boolean;
  whatIf: boolean;
  scene: { name: string; title: string; faults: string[] } | null;
  registry: boolean;
  outage: { problem: string; effect: string }[];
  internalTopics: string[];
};
type Health = {
  summary: string;
  isOutage: boolean;
  findings: { problem: string; remedy: string }[];
  unseen: string[];
};

type Broker = {
  id: number;
  address: string;
  rack: string | null;
  state: "up" | "fenced" | "silent" | "unknown";
  role: string;
  leaders: number;
  replicas: number;
};
type Quorum = {
  leader: number;
  epoch: number;
  highWatermark: Long;
  replicas: { id: number; isVoter: boolean; logEnd: Long }[];
};
type ClusterView = Incomplete & {
  id: string;
  brokers: Broker[];
  quorum: Quorum | null;
  topics: number;
  partitions: number;
  underReplicated: number;
  offline: number;
  timeline: TimelineEvent[];
};
type Rates = { records: Point[]; bytes: Point[]; sizes: Record<number, Long> };

type TopicRow = {
  name: string;
  partitions: number;
  replicas: number;
  underReplicated: number;
  offline: number;
  stalled: number;
  records: Long | null;
  bytes: Long | null;
  policy: string | null;
  retentionMs: Long | null;
  retentionBytes: Long | null;
};
type TopicList = Incomplete & Paged<TopicRow> & { pending: string[] };
type ByName = [name: string, figure: Long | null][];
type Replica = {
  broker: number;
  inSync: boolean;
  isDown: boolean;
  logEnd: Long | null;
  bytes: Long | null;
  /** What a fenced broker that a scene has cut off reports about itself. */
  cutOff?: { isLeader: boolean; epoch: number; highWatermark: Long | null; records?: Label[] };
};
type Label = { offset: Long; label: string; isRemoved: boolean };
type Partition = {
  number: number;
  leader: number;
  epoch: number;
  logStart: Long | null;
  highWatermark: Long | null;
  lastStable: Long | null;
  /** Replicas that a reassignment is adding do not count. */
  replicationFactor: number;
  replicas: Replica[];
  /** Whether the console can no longer see the cluster. */
  isOutdated?: boolean;
  caption?: string | null;
  /** The records in the leader's log. Only scenes provide them. */
  records?: Label[];
};
type TopicView = Paged<Partition> & {
  readers: Readers | null;
  minInSync: number | null;
  records: Point[];
  timeline: TimelineEvent[];
};
type Reader = { group: string; offsets: Record<number, Long | undefined> };
type Readers = Incomplete & { groups: Reader[]; total: number | null };
type Config = {
  name: string;
  value: string | null;
  source: string;
  isOwn: boolean;
  isSensitive: boolean;
  documentation: string | null;
};
type ConfigPreview = {
  value: string | null;
  effects: { text: string; deletes: boolean; warns: boolean }[];
  refusal: string | null;
};
type TopicOutline = { partitions: number; whyNotEmptied: string | null };
type LogDirectory = {
  path: string;
  error: string | null;
  replicas: number | null;
  bytes: Long | null;
  isFull: boolean;
  isNearlyFull: boolean;
  freeBytes: Long | null;
  totalBytes: Long | null;
};
type BrokerView = Incomplete & {
  broker: Broker;
  directories: LogDirectory[] | null;
  configs: Config[] | null;
};

/** A formatted key, value or header value. It is null if the field is null in the record. */
type Shown = {
  text: string;
  as: string;
  isJson: boolean;
  bytes: number;
  isCut: boolean;
  note: string;
} | null;
type LogRecord = {
  topicId: string;
  partition: number;
  offset: Long;
  timestamp: Long;
  kind: "record" | "aborted" | "undecided" | "marker";
  producer: Long | null;
  epoch: number;
  key: Shown;
  value: Shown;
  headers: [string, Shown][];
  headerCount: number;
  /** The JSON text of each chosen field, or null if the record lacks the field. */
  columns: (string | null)[];
};
type RecordPage = Incomplete & {
  records: LogRecord[];
  columns: string[];
  next: string | null;
  ends: string;
  passed: Long;
  left: Long;
  newer: Long;
  command: string | null;
  note: string;
};
type DraftPart = {
  as: string;
  text: string;
  note: string;
  schema?: string;
  message?: string | null;
};
type DraftHeader = { name: string; value: string; valueAs: string };
/** A record in the form in which it is edited. A part that is too large for that is null. */
type Draft = {
  key: DraftPart | null;
  value: DraftPart | null;
  headers: DraftHeader[] | null;
  /** The record's topic, or for a dead letter, the topic in which it has failed. */
  topic: string;
  note: string;
  /** Whether the content was read from the original of a dead letter that a broker wrote. */
  isRestored: boolean;
  compactionWarning: string;
};
type SchemaChoice = { label: string; messages: string[]; example: string | null };

type DeadLetter = {
  partition: number;
  offset: Long;
  timestamp: Long;
  origin: { name: string; partition: number | null; offset: Long | null };
  group: string | null;
  attempts: Long | null;
  key: Shown;
  /** False if the dead letter holds only the location of its original record. */
  hasContent: boolean;
  cause: string | null;
};
type DeadLetterPage = Incomplete & {
  rows: DeadLetter[];
  next: string | null;
  others: number;
  topicId: string;
};
type Resent = Incomplete & { topics: [name: string, records: number][]; total: number };
type ResendPlan = Resent & {
  readsFrom: string[];
  compactionWarning: string;
  schemaProblem: string;
  schemaWarning: string;
  duplicates: number;
  withoutOrigin: number;
  withoutContent: number;
  withoutOriginal: number;
  withoutHeaders: number;
  undeliverable: number;
  before: string;
};
type ResendOutcome = Resent & {
  rejected: number;
  failure: string | null;
  lastPosition: string | null;
};

type SchemaVersion = {
  version: number;
  schemaId: number;
  type: string;
  compatibility: string | null;
};
type SubjectList = Incomplete &
  Paged<{ subject: string; latest: SchemaVersion | null }> & { isPending: boolean };
type SchemaView = SchemaVersion & {
  versions: number[];
  versionCount: number;
  text: string;
  isCut: boolean;
  references: { name: string; subject: string; version: number }[];
  against: number | null;
  changes: [kind: "same" | "removed" | "added" | "skipped", text: string][];
};

/** If `isPartial` is true, the totals leave out the partitions that are unavailable. */
type LagTotals = {
  lag: Long | null;
  /** The most that `lag` can be, if it is unknown only because the group has not committed. */
  lagLimit: Long | null;
  lost: Long | null;
  isPartial: boolean;
};
type GroupFigures = LagTotals & {
  members: number;
  topics: string[];
  topicCount: number;
  cause: string | null;
};
type GroupRow = { id: string; type: string; state: string; figures: GroupFigures | null };
type GroupList = Incomplete &
  Omit<Paged<GroupRow>, "total"> & {
    total: number | null;
    isPending: boolean;
    isComplete: boolean;
  };
type Member = {
  id: string;
  name: string;
  client: string;
  host: string;
  instance: string | null;
  owns: string[];
  ownsCount: number;
  standbys: string[];
  standbyCount: number;
};
type Position = {
  topic: string;
  partition: number;
  committed: Long | null;
  end: Long | null;
  lag: Long | null;
  /** The lag, or the length of the log if the group has no committed offset. */
  possibleLag: Long;
  lost: Long | null;
  owners: string | null;
};
type GroupView = Incomplete &
  LagTotals &
  Paged<Position> & {
    type: string;
    state: string;
    assignor: string;
    members: Member[];
    memberCount: number;
    topics: string[];
    verdict: [tone: Tone, title: string, text: string] | null;
    causes: { title: string; text: string }[];
    lags: Point[];
    timeline: TimelineEvent[];
  };
type Move = { topic: string; partition: number; old: Long | null; new: Long };
type ResetPlan = { moves: Move[]; warning: string | null };

type Transaction = {
  id: string;
  state: string;
  producer: Long;
  epoch: number;
  started: number;
  timeoutMs: number;
  partitions: string;
};
type Hold = {
  topic: string;
  partition: number;
  lastStable: Long;
  highWatermark: Long;
  producer: Long | null;
  transaction: string | null;
};
type Transactions = Incomplete & {
  open: Transaction[];
  total: number | null;
  openPaging: Omit<Paged<never>, "rows">;
  holds: Hold[];
  holdPaging: Omit<Paged<never>, "rows">;
  now: number;
};
type Listing = Paged<string[]> & { refusal: string | null };

type Terms = [term: string, meaning: string][];
type SceneEntry = {
  name: string;
  title: string;
  summary: string;
  missing: { label: string; text: string; command: string } | null;
  terms: Terms;
};
/** A message without a receiver is a note about its sender. */
type Message = { ms: number; sender: string; receiver: string; message: string };
type Answer = {
  question: string;
  summary: string;
  blocks: (string | { title: string; messages: Message[] })[];
};
type ScenePartition = Partition & { topic: string; probe: string | null };
type TrackedRecord = {
  name: string;
  acks: "all" | 1;
  state: string;
  offset: Long | null;
  isRead: boolean;
};
type SentBatch = {
  partition: number;
  records: string[];
  producerId: Long | null;
  sequence: number | null;
  isRetry: boolean;
  outcome: "stored" | "recognized" | "failed" | "out of order";
  offset: Long | null;
  isResponseLost: boolean;
};
type Handover = {
  assignor: string;
  leaver: string;
  partitions: { before: string; after: string; wasStopped: boolean }[];
};
type Picture = {
  brokers: Broker[];
  isOutdated: boolean;
  partitionCount: number;
  quorumEpoch: number | null;
  showsRacks: boolean;
  faults: Record<number, string | undefined>;
  partitions: ScenePartition[];
  readers: Reader[];
  minInSync: number | null;
  letters: TrackedRecord[];
  batches: SentBatch[];
  load: { acknowledged: number; waiting: number; failed: number; read: number } | null;
  hasReader: boolean;
  handovers: Handover[];
};
type Step = {
  number: number;
  title: string;
  text: string;
  terms: Terms;
  next: string | null;
  isStill: boolean;
};
type Frame = {
  step: Step | null;
  known: string[];
  picture: Picture | null;
  timeline: TimelineEvent[];
};
type Playing = Frame & {
  name: string;
  title: string;
  answerLinks: Record<string, string>;
  explanation: string[];
  stepCount: number;
  earlier: Frame[];
  isBusy: boolean;
  failure: string | null;
};
type WhatIf = { scenes: SceneEntry[]; brokers: number; playing: Playing | null };
