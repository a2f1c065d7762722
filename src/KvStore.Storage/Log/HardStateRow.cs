using System.Text.Json;
using System.Text.Json.Nodes;

namespace KvStore.Storage;

/// <summary>The stored hard state: its JSON, with the state machine's lineage as one more property.</summary>
internal static class HardStateRow
{
    private const string LineageName = "Lineage";

    public static byte[] Encode(HardState state, IReadOnlyList<Baseline> lineage)
    {
        var row = JsonSerializer.SerializeToNode(state, StoreJsonContext.Default.HardState)!;
        row[LineageName] = JsonSerializer.SerializeToNode(lineage, StoreJsonContext.Default.Lineage);
        return Encoding.UTF8.GetBytes(row.ToJsonString());
    }

    public static IReadOnlyList<Baseline> DecodeLineage(byte[]? row) =>
        row is null ? [] : JsonNode.Parse(row)![LineageName].Deserialize(StoreJsonContext.Default.Lineage) ?? [];
}
