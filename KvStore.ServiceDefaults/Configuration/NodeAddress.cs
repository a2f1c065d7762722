namespace KvStore.ServiceDefaults.Configuration;

/// <summary>One entry of the <c>NODES</c> setting.</summary>
/// <param name="Id">The node's ID.</param>
/// <param name="Address">The URL at which peers reach the node. Service discovery may resolve its host name.</param>
public sealed record NodeAddress(string Id, Uri Address);
