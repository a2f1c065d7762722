namespace KvStore.Cli.Import;

/// <summary>The source rejected <c>PSYNC</c>, as most managed Redis services do.</summary>
/// <param name="reply">The server's reply line.</param>
internal sealed class ReplicationRefusedException(string reply)
    : Exception($"The source does not allow replication ({reply.TrimStart('-')}).");
