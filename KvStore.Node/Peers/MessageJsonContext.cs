using System.Text.Json.Serialization;
using KvStore.Node.Integrity;
using KvStore.Node.Replication;

namespace KvStore.Node.Peers;

/// <summary>Source-generated JSON serialization for Raft messages. Default values are omitted.</summary>
[JsonSourceGenerationOptions(
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault,
    GenerationMode = JsonSourceGenerationMode.Metadata)]
[JsonSerializable(typeof(PreVote))]
[JsonSerializable(typeof(PreVoteResponse))]
[JsonSerializable(typeof(RequestVote))]
[JsonSerializable(typeof(VoteResponse))]
[JsonSerializable(typeof(TimeoutNow))]
[JsonSerializable(typeof(Probe))]
[JsonSerializable(typeof(AppendEntries))]
[JsonSerializable(typeof(AppendResponse))]
[JsonSerializable(typeof(FetchRequest))]
[JsonSerializable(typeof(FetchResponse))]
[JsonSerializable(typeof(InstallSnapshot))]
[JsonSerializable(typeof(SnapshotResponse))]
[JsonSerializable(typeof(Rejected))]
[JsonSerializable(typeof(RebuildGrant))]
[JsonSerializable(typeof(HashRequest))]
[JsonSerializable(typeof(HashResponse))]
[JsonSerializable(typeof(HashVerdict))]
[JsonSerializable(typeof(ProgressReport))]
[JsonSerializable(typeof(ScrubRequest))]
[JsonSerializable(typeof(NotMember))]
[JsonSerializable(typeof(ClusterNotice))]
[JsonSerializable(typeof(FitnessReport))]
[JsonSerializable(typeof(ReadIndexRequest))]
[JsonSerializable(typeof(ReadIndexResponse))]
internal sealed partial class MessageJsonContext : JsonSerializerContext;
