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

    public async ValueTask InitializeAsync()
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

    public ValueTask DisposeAsync()
    {
        fixture.Log.MoveTo(output);
        GC.SuppressFinalize(this);
        return ValueTask.CompletedTask;
    }
}
