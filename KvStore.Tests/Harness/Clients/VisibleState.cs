namespace KvStore.Tests.Harness;

/// <summary>The body of <c>GET /state</c>.</summary>
internal sealed record VisibleState(Dictionary<string, string> Store, Dictionary<string, long> Versions)
{
    public bool IsSameAs(VisibleState other) => AreEqual(Store, other.Store) && AreEqual(Versions, other.Versions);

    private static bool AreEqual<T>(Dictionary<string, T> left, Dictionary<string, T> right) =>
        left.Count == right.Count
        && left.All(pair => right.TryGetValue(pair.Key, out var value) && Equals(pair.Value, value));
}
