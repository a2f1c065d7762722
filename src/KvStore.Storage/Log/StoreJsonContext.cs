using System.Text.Json.Serialization;

namespace KvStore.Storage;

/// <summary>The source-generated serializer for Raft's hard state, which is stored as JSON.</summary>
[JsonSerializable(typeof(HardState))]
[JsonSerializable(typeof(IReadOnlyList<Baseline>), TypeInfoPropertyName = "Lineage")]
internal sealed partial class StoreJsonContext : JsonSerializerContext;
