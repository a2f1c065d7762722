namespace KvStore.Web.Cluster;

/// <summary>The response to a successful <c>POST /keys</c>.</summary>
/// <param name="Token">The session token. A read that sends it is guaranteed to see this write.</param>
public sealed record WriteResponse(long? Version, long? Term, string? Token);
