using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>An Orleans grain with persistent state and a reminder.</summary>
public interface ICity : IGrainWithStringKey
{
    /// <summary>Returns the grain's state.</summary>
    Task<CityState> ReadAsync();

    /// <summary>Changes the name, and persists the state.</summary>
    Task RenameAsync(string name);

    /// <summary>Registers a reminder that fires after 2 s.</summary>
    Task RegisterReminderAsync(string reminderName);

    /// <summary>Unregisters a reminder.</summary>
    /// <returns>Whether the reminder existed.</returns>
    Task<bool> UnregisterReminderAsync(string reminderName);
}

/// <summary>The persistent state of a <see cref="City"/>.</summary>
[GenerateSerializer]
public sealed class CityState
{
    /// <summary>The city's name.</summary>
    [Id(0)]
    public string Name { get; set; } = "";

    /// <summary>The name of the last reminder that fired.</summary>
    [Id(1)]
    public string Reminder { get; set; } = "";
}

/// <inheritdoc cref="ICity"/>
public sealed class City([PersistentState("city")] IPersistentState<CityState> state) : Grain, ICity, IRemindable
{
    /// <inheritdoc />
    public Task<CityState> ReadAsync() => Task.FromResult(state.State);

    /// <inheritdoc />
    public Task RenameAsync(string name)
    {
        state.State.Name = name;
        return state.WriteStateAsync();
    }

    /// <inheritdoc />
    public Task RegisterReminderAsync(string reminderName) =>
        this.RegisterOrUpdateReminder(reminderName, TimeSpan.FromSeconds(2), TimeSpan.FromMinutes(1));

    /// <inheritdoc />
    public Task ReceiveReminder(string reminderName, TickStatus status)
    {
        state.State.Reminder = reminderName;
        return state.WriteStateAsync();
    }

    /// <inheritdoc />
    public async Task<bool> UnregisterReminderAsync(string reminderName)
    {
        if (await this.GetReminder(reminderName) is not { } reminder)
        {
            return false;
        }

        await this.UnregisterReminder(reminder);
        return true;
    }
}

/// <summary>The scenario for Orleans's clustering, grain storage and reminder providers.</summary>
internal static class Grains
{
    public static async Task<Func<Task>> OrleansAsync(RedisTarget target)
    {
        var redis = ConfigurationOptions.Parse(await target.GetConnectionStringAsync());
        var first = await StartAsync();
        await GetCity(first).RenameAsync("Orhei");
        await GetCity(first).RegisterReminderAsync("a fair");
        await WaitForReminderAsync(first, "a fair");

        return async () =>
        {
            await Eventually.SucceedsAsync(() => RenameAsync(first, "Iaşi"));
            using var second = await StartAsync();
            using (first)
            {
                await first.StopAsync();
            }

            // The grain is reactivated on the second silo.
            Assert.Equal("Iaşi", (await GetCity(second).ReadAsync()).Name);
            Assert.True(await GetCity(second).UnregisterReminderAsync("a fair"));
            await GetCity(second).RegisterReminderAsync("a feast");
            await WaitForReminderAsync(second, "a feast");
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

    private static ICity GetCity(IHost silo) =>
        silo.Services.GetRequiredService<IGrainFactory>().GetGrain<ICity>("city");

    private static async Task RenameAsync(IHost silo, string name)
    {
        try
        {
            await GetCity(silo).RenameAsync(name);
        }
        catch (OrleansException e)
        {
            throw new RedisException(e.Message, e); // Orleans keeps only the text of the Redis error.
        }
    }

    private static Task WaitForReminderAsync(IHost silo, string reminderName) =>
        Eventually.IsTrueAsync(
            $"the reminder '{reminderName}'", async () => (await GetCity(silo).ReadAsync()).Reminder == reminderName);
}
