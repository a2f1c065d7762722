namespace KvStore.Benchmarks;

/// <summary>The command that follows each write, so that Redis waits for its replicas.</summary>
/// <param name="IsAof">True for <c>WAITAOF</c>, which waits for their fsyncs; false for <c>WAIT</c>.</param>
/// <param name="IsPipelined">Whether it is sent with the write, rather than after its reply.</param>
internal sealed record ReplicaWait(int Replicas, bool IsAof = false, bool IsPipelined = true)
{
    private const int TimeoutMs = 5000; // KvStore's default write timeout.

    /// <summary>Adds the command to a request. The last number in its reply counts the replicas.</summary>
    public void WriteTo(RequestWriter request) =>
        (IsAof ? request.Command("WAITAOF", 3).Number(1) : request.Command("WAIT", 2))
            .Number(Replicas)
            .Number(TimeoutMs);

    public override string ToString() =>
        (IsAof ? $"WAITAOF 1 {Replicas}" : $"WAIT {Replicas}") + (IsPipelined ? "" : " after the reply");
}
