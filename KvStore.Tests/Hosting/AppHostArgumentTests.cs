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

    [Theory]
    [InlineData("REDIS_PASSWORD=s3cret", "redis-password", "s3cret")]
    [InlineData("VALKEY_PASSWORD=other", "redis-password", "")]
    [InlineData("BACKUP_URL=s3://production", "backup-url", "")]
    public async Task A_variable_sets_the_parameter_that_would_replace_it_except_for_backups(
        string variable, string name, string expected)
    {
        await using var builder = await CreateAsync(variable);

        var parameter = builder.Resources.OfType<ParameterResource>().Single(other => other.Name == name);
        Assert.Equal(expected, await parameter.GetValueAsync(TestRun.Token) ?? "");
    }

    [Theory]
    [InlineData("")]
    [InlineData("\"")] // Docker's --env-file keeps the quotes.
    public async Task The_password_can_be_in_a_file(string quote)
    {
        using var folder = new TemporaryFolder();
        var path = Path.Combine(folder.Path, "password");
        await File.WriteAllTextAsync(path, "s3cret\n", TestRun.Token);

        await using var builder = await CreateAsync($"REDIS_PASSWORD_FILE={quote}{path}{quote}");

        var parameter = builder.Resources.OfType<ParameterResource>().Single(other => other.Name == "redis-password");
        Assert.Equal("s3cret", await parameter.GetValueAsync(TestRun.Token));
    }

    [Theory]
    [InlineData("# The password\ns3cret\n", "", "has several lines")]
    [InlineData("s3cret", "other", "have different values")]
    public async Task A_password_file_is_refused_as_a_node_refuses_it(string content, string variable, string cause)
    {
        using var folder = new TemporaryFolder();
        var path = Path.Combine(folder.Path, "password");
        await File.WriteAllTextAsync(path, content, TestRun.Token);

        var error = await Assert.ThrowsAnyAsync<Exception>(
            () => CreateAsync($"REDIS_PASSWORD_FILE={path}", $"REDIS_PASSWORD={variable}"));

        Assert.Contains(cause, error.GetBaseException().Message);
    }

    [Theory]
    [InlineData("REDIS_AUTH")]
    [InlineData("VALKEY_PASSWORD")]
    [InlineData("KVSTORE_PASSWORD")]
    public async Task No_program_inherits_the_password_of_another_store(string name)
    {
        await using var builder = await CreateAsync($"{name}=other");

        var programs = builder.Resources.OfType<ExecutableResource>().ToList();
        Assert.NotEmpty(programs);
        foreach (var program in programs)
        {
            Assert.Equal("", (await builder.GetEnvironmentAsync(program))[name]);
        }
    }

    private static Task<IDistributedApplicationTestingBuilder> CreateAsync(params string[] arguments) =>
        DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(arguments, TestRun.Token);
}
