namespace KvStore.Node.Http;

// The names in this file are public API: types become OpenAPI schemas and properties become JSON fields. The bodies
// that other projects also read are in KvStore.Client.

/// <summary>The response to <c>GET /admin/scrub</c>.</summary>
/// <param name="Files">The verification of this node's files.</param>
/// <param name="Comparison">The comparison of all nodes' state machines, as far as this node knows.</param>
internal sealed record ScrubInfo(ScrubPassInfo Files, ScrubPassInfo Comparison);

/// <summary>One of the two activities of a scrub.</summary>
/// <param name="Running">Whether a pass has started and is not complete.</param>
/// <param name="VerifiedAt">When the last complete pass started; null if there has been none.</param>
internal sealed record ScrubPassInfo(bool Running, DateTime? VerifiedAt);

/// <summary>
/// The response of <c>GET /keys</c>. Pages are serialized from this record; <see cref="StateStreamer"/> writes the
/// unpaged list in the same shape.
/// </summary>
/// <param name="Keys">The text keys.</param>
/// <param name="KeysBase64">All other keys; null if there are none.</param>
/// <param name="Next">The <c>after</c> parameter that fetches the next page; null on the last page.</param>
internal sealed record KeysInfo(
    IReadOnlyList<string> Keys, IReadOnlyList<string>? KeysBase64, string? Next, string Token);

/// <summary>
/// Describes the response of <c>GET /state</c> in the OpenAPI document. <see cref="StateStreamer"/> writes it.
/// </summary>
/// <param name="Store">Every text key with its text value, or with null for a binary value or a collection.</param>
/// <param name="StoreBase64">The string values that are not valid UTF-8.</param>
/// <param name="Types">The data type of each collection. Clients read the elements key by key.</param>
/// <param name="KeysCount">The number of keys in <paramref name="Store"/>.</param>
/// <param name="BinaryKeys">The keys that are not text, which appear in no other property.</param>
internal sealed record StateInfo(
    IReadOnlyDictionary<string, string?> Store,
    IReadOnlyDictionary<string, string>? StoreBase64,
    IReadOnlyDictionary<string, string>? Types,
    int KeysCount,
    IReadOnlyDictionary<string, long> Versions,
    IReadOnlyList<BinaryKeyInfo>? BinaryKeys,
    string? FollowerId,
    string Token);

/// <summary>A key that is not text in <c>GET /state</c>. It has one of a value, a binary value and a type.</summary>
/// <param name="Type">The data type of a collection.</param>
internal sealed record BinaryKeyInfo(string KeyBase64, string? Value, string? ValueBase64, string? Type, long Version);
