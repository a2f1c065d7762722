using System.Net;
using KvStore.Tests.Integration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>A grain that keeps its state in the store.</summary>
public interface ICity : IGrainWithStringKey
{
    /// <summary>What it keeps.</summary>
    Task<CityState> ReadAsync();

    /// <summary>Gives it another name.</summary>
    Task RenameAsync(string name);

    /// <summary>Has it reminded of something.</summary>
    Task RemindAsync(string of);

    /// <summary>Ends such a reminder.</summary>
    /// <returns>Whether there was one.</returns>
    Task<bool> ForgetAsync(string of);
}

/// <summary>What a city keeps.</summary>
[GenerateSerializer]
public sealed class CityState
{
    /// <summary>What it is called.</summary>
    [Id(0)]
    public string Name { get; set; } = "";

    /// <summary>What it was reminded of last.</summary>
    [Id(1)]
    public string Reminder { get; set; } = "";
}

/// <inheritdoc cref="ICity"/>
public sealed class City([PersistentState("city")] IPersistentState<CityState> kept) : Grain, ICity, IRemindable
{
    /// <inheritdoc />
    public Task<CityState> ReadAsync() => Task.FromResult(kept.State);

    /// <inheritdoc />
    public Task RenameAsync(string name)
    {
        kept.State.Name = name;
        return kept.WriteStateAsync();
    }

    /// <inheritdoc />
    public Task RemindAsync(string of) =>
        this.RegisterOrUpdateReminder(of, TimeSpan.FromSeconds(2), TimeSpan.FromMinutes(1));

    /// <inheritdoc />
    public Task ReceiveReminder(string reminderName, TickStatus status)
    {
        kept.State.Reminder = reminderName;
        return kept.WriteStateAsync();
    }

    /// <inheritdoc />
    public async Task<bool> ForgetAsync(string of)
    {
        if (await this.GetReminder(of) is not { } reminder)
        {
            return false;
        }

        await this.UnregisterReminder(reminder);
        return true;
    }
}

/// <summary>Orleans: silos that find one another, and what their grains keep, in the store.</summary>
internal static class Grains
{
    public static async Task<Func<Task>> OrleansAsync(Cluster cluster)
    {
        var redis = ConfigurationOptions.Parse(await cluster.GetRedisConnectionStringAsync());
        var first = await StartAsync();
        await CityOn(first).RenameAsync("Orhei");
        await CityOn(first).RemindAsync("a fair");
        await IsRemindedAsync(first, "a fair");

        return async () =>
        {
            await Eventually.SucceedsAsync(() => RenameAsync(first, "Iaşi"));
            using var second = await StartAsync();
            using (first)
            {
                await first.StopAsync();
            }

            // The grain begins anew on the other silo.
            Assert.Equal("Iaşi", (await CityOn(second).ReadAsync()).Name);
            Assert.True(await CityOn(second).ForgetAsync("a fair"));
            await CityOn(second).RemindAsync("a feast");
            await IsRemindedAsync(second, "a feast");
            await second.StopAsync();
        };

        async Task<IHost> StartAsync()
        {
            var silo = new HostBuilder()
                .UseOrleans(silo => silo
                    .ConfigureEndpoints(IPAddress.Loopback, siloPort: FreePort.Next(), gatewayPort: FreePort.Next())
                    .UseRedisClustering(options => options.ConfigurationOptions = redis)
                    .AddRedisGrainStorageAsDefault(options => options.ConfigurationOptions = redis)
                    .UseRedisReminderService(options => options.ConfigurationOptions = redis))
                .Build();
            await silo.StartAsync();
            return silo;
        }
    }

    private static ICity CityOn(IHost silo) =>
        silo.Services.GetRequiredService<IGrainFactory>().GetGrain<ICity>("city");

    private static async Task RenameAsync(IHost silo, string name)
    {
        try
        {
            await CityOn(silo).RenameAsync(name);
        }
        catch (OrleansException e)
        {
            throw new RedisException(e.Message, e); // Orleans has what the store says in a text alone.
        }
    }

    private static Task IsRemindedAsync(IHost silo, string of) =>
        Eventually.IsTrueAsync($"the reminder of {of}", async () => (await CityOn(silo).ReadAsync()).Reminder == of);
}
