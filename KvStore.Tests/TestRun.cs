namespace KvStore.Tests;

/// <summary>The run to which the current test belongs.</summary>
internal static class TestRun
{
    /// <summary>Canceled when the run is, as by Ctrl+C.</summary>
    public static CancellationToken Token => TestContext.Current.CancellationToken;
}
