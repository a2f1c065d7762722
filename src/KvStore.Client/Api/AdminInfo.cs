namespace KvStore.Client;

/// <summary>The response of the <c>/admin</c> endpoints that act on one node.</summary>
/// <param name="Status">
/// The node's new state: <c>paused</c>, <c>resumed</c>, <c>leads</c>, <c>cut off</c> or <c>waiting to stop</c>.
/// </param>
/// <param name="Node">The node's ID.</param>
public sealed record AdminInfo(string Status, string Node);
