using Xunit.Abstractions;

namespace KvStore.Tests.Integration;

/// <summary>
/// The base class for tests on a shared <see cref="Integration.Cluster"/>. It resets the cluster before each test, and
/// copies the nodes' logs to the test's output.
/// </summary>
public abstract class ClusterTest(ClusterFixture fixture, ITestOutputHelper output) : IAsyncLifetime
{
    private int _linesBefore;

    protected Cluster Cluster => fixture.Cluster;

    protected ITestOutputHelper Output => output;

    public async Task InitializeAsync()
    {
        try
        {
            await fixture.ResetAsync();
        }
        catch
        {
            WriteLog();
            throw;
        }

        _linesBefore = Cluster.Log.Count;
    }

    public Task DisposeAsync()
    {
        WriteLog();
        return Task.CompletedTask;
    }

    private void WriteLog()
    {
        foreach (var line in Cluster.Log.Since(_linesBefore))
        {
            output.WriteLine(line);
        }
    }
}
