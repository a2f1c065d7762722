namespace KvStore.Tests.Hosting;

/// <summary>The repository's AppHost honors a setting, or refuses it.</summary>
[Trait(Needs.Trait, Needs.Orchestrator)]
public sealed class AppHostArgumentTests
{
    [Theory]
    [InlineData("--requirepass=s3cret")]
    [InlineData("--Folowers=2")]
    [InlineData("--MAXMEMORY=64mb")]
    public async Task An_argument_that_nothing_reads_is_refused(string argument)
    {
        var error = await Assert.ThrowsAnyAsync<Exception>(() => CreateAsync(argument));

        Assert.StartsWith($"{argument.Split('=')[0]} is not an option", error.GetBaseException().Message);
    }

    [Fact]
    public async Task The_variable_of_a_node_sets_the_parameter_that_would_replace_it()
    {
        await using var builder = await CreateAsync("--REDIS_PASSWORD=s3cret");

        var parameter = builder.Resources.OfType<ParameterResource>().Single(other => other.Name == "redis-password");
        Assert.Equal("s3cret", await parameter.GetValueAsync(TestRun.Token));
    }

    [Fact]
    public async Task A_node_does_not_inherit_the_variables_of_another_Redis()
    {
        await using var builder = await CreateAsync("--Followers=0");
        builder.Configuration["REDIS_AUTH"] = "other";
        builder.Configuration["VALKEY_PASSWORD"] = "other";

        var variables = await builder.GetEnvironmentAsync(builder.Resources.OfType<KvStoreNodeResource>().First());

        Assert.Equal(("", ""), (variables["REDIS_AUTH"], variables["VALKEY_PASSWORD"]));
    }

    private static Task<IDistributedApplicationTestingBuilder> CreateAsync(string argument) =>
        DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>([argument], TestRun.Token);
}
