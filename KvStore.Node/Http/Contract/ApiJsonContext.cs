using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using KvStore.Client;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>Source-generated JSON metadata for every body that the node serializes, which shortens startup.</summary>
[JsonSerializable(typeof(NodeInfo))]
[JsonSerializable(typeof(HealthInfo))]
[JsonSerializable(typeof(KeyInfo))]
[JsonSerializable(typeof(JsonNode))] // The runtime type of KeyInfo.Value for a collection.
[JsonSerializable(typeof(KeysInfo))]
[JsonSerializable(typeof(DigestInfo))]
[JsonSerializable(typeof(WriteInfo))]
[JsonSerializable(typeof(WriteStatusInfo))]
[JsonSerializable(typeof(WriteStatisticsInfo))]
[JsonSerializable(typeof(ReplicationInfo))]
[JsonSerializable(typeof(QuorumInfo))]
[JsonSerializable(typeof(QuorumChange))]
[JsonSerializable(typeof(LagInfo))]
[JsonSerializable(typeof(AdminInfo))]
[JsonSerializable(typeof(MembersInfo))]
[JsonSerializable(typeof(BackupInfo))]
[JsonSerializable(typeof(KeyPage))]
[JsonSerializable(typeof(LocationsInfo))]
[JsonSerializable(typeof(ValuePage))]
[JsonSerializable(typeof(ScrubInfo))]
[JsonSerializable(typeof(ApiProblem))]
internal sealed partial class ApiJsonContext : JsonSerializerContext;
