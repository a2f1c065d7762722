namespace KvStore.Tests.Architecture;

/// <summary>Checks that xUnit can clean up after every test class and fixture.</summary>
public sealed class FixtureTests
{
    [Fact]
    public void No_fixture_has_a_Dispose_that_xUnit_would_skip_in_favor_of_DisposeAsync()
    {
        var fixtures = typeof(FixtureTests).Assembly.GetTypes().Where(typeof(IAsyncLifetime).IsAssignableFrom).ToList();

        Assert.NotEmpty(fixtures);
        Assert.DoesNotContain(fixtures, typeof(IDisposable).IsAssignableFrom);
    }
}
