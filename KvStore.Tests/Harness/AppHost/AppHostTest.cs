using Xunit.Abstractions;

namespace KvStore.Tests.Harness;

/// <summary>
/// The base class for tests on an <see cref="AppHostFixture"/>. It resets the cluster before each test, and copies the
/// programs' logs to the test's output.
/// </summary>
[Trait(Needs.Trait, Needs.Orchestrator)]
public abstract class AppHostTest(AppHostFixture fixture, ITestOutputHelper output) : IAsyncLifetime
{
    protected AppHostFixture Fixture => fixture;

    protected AppHostCluster Cluster => fixture.Cluster;

    protected ITestOutputHelper Output => output;

    public async Task InitializeAsync()
    {
        try
        {
            await fixture.ResetAsync();
        }
        finally
        {
            fixture.Log.MoveTo(output);
        }
    }

    public Task DisposeAsync()
    {
        fixture.Log.MoveTo(output);
        return Task.CompletedTask;
    }
}
