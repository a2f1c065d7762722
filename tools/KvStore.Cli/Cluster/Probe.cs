namespace KvStore.Cli.Cluster;

/// <summary>The outcome of requesting one node's status: either a response or an error.</summary>
internal sealed record Probe(Uri Address, NodeResponse? Response, string? Error);
