using KvStore.ServiceDefaults;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace KvStore.Tests.ServiceDefaults;

/// <summary>Tests how a program ends when one of its background services fails.</summary>
public sealed class ProgramRunnerTests
{
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);

    [Theory]
    [InlineData(typeof(InvalidOperationException))]
    [InlineData(typeof(IOException))]
    [InlineData(typeof(TaskCanceledException))]
    public async Task A_failed_service_ends_the_program_with_its_message_and_the_exit_code_1(Type type)
    {
        using var host = CreateHost(async _ =>
        {
            await _started.Task;
            throw (Exception)Activator.CreateInstance(type, "It broke.")!;
        });
        host.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStarted.Register(_started.SetResult);

        var result = await RunAsync(host.RunServicesAsync);

        Assert.Equal((1, "The proxy has stopped. Its Worker has failed: It broke."), result);
    }

    [Fact]
    public async Task A_service_that_fails_while_another_is_starting_is_not_taken_for_a_request_to_stop()
    {
        using var host = CreateHost(_ => throw new IOException("It broke."), new EndlessStart());

        var result = await RunAsync(host.RunServicesAsync);

        Assert.Equal((1, "The proxy has stopped. Its Worker has failed: It broke."), result);
    }

    [Fact]
    public async Task A_service_that_fails_only_while_it_is_being_stopped_is_no_failure_of_the_program()
    {
        using var host = CreateHost(async stopping =>
        {
            _started.SetResult();
            await Task.Delay(Timeout.Infinite, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw new IOException("The store is closed.");
        });
        await host.StartServicesAsync();
        await _started.Task.WaitAsync(Eventually.Deadline, TestRun.Token);

        Assert.Equal((0, ""), await RunAsync(host.StopServicesAsync));
    }

    private static IHost CreateHost(Func<CancellationToken, Task> work, IHostedService? next = null)
    {
        var builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.Services.AddHostedService(_ => new Worker(work));
        if (next is not null)
        {
            builder.Services.AddSingleton(next);
        }

        return builder.Build();
    }

    private static async Task<(int ExitCode, string Error)> RunAsync(Func<Task> run)
    {
        using var error = new StringWriter();
        var exitCode = await ProgramRunner.RunAsync("proxy", run, _ => false, error).WaitAsync(Eventually.Deadline);
        return (exitCode, error.ToString().Trim());
    }

    private sealed class EndlessStart : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken) => Task.Delay(Timeout.Infinite, cancellationToken);

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    private sealed class Worker(Func<CancellationToken, Task> work) : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) => work(stoppingToken);
    }
}
