namespace KvStore.Tests.Telemetry;

/// <summary>
/// Tests that export spans from this process. They run alone, because an exporter gets the spans of every test, and
/// drops some if another test's load fills its queue.
/// </summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class TracingTests
{
    public const string Name = "Tracing";
}
