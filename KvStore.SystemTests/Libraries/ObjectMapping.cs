using Redis.OM;
using Redis.OM.Aggregation;
using Redis.OM.Modeling;
using Redis.OM.Searching;
using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>Scenarios for Redis OM, which translates LINQ into searches and aggregations.</summary>
internal static class ObjectMapping
{
    private const int ChunkSize = 2; // Small enough that searches read several pages, and aggregations a cursor.

    private static readonly GeoLoc Chisinau = new(28.86, 47.01);

    public static Task<Func<Task>> HashesAsync(RedisTarget target) => RunAsync<HashCustomer>(target);

    public static Task<Func<Task>> JsonAsync(RedisTarget target) => RunAsync<JsonCustomer>(target);

    private static async Task<Func<Task>> RunAsync<T>(RedisTarget target)
        where T : Customer, new()
    {
        // This version of the library cannot parse the replies of RESP3, which StackExchange.Redis would choose.
        var redis = await ConnectionMultiplexer.ConnectAsync(
            await target.GetConnectionStringAsync(), options => options.Protocol = RedisProtocol.Resp2);
        var provider = new RedisConnectionProvider(redis);
        Assert.False(await provider.Connection.DropIndexAsync(typeof(T)));
        Assert.True(await provider.Connection.CreateIndexAsync(typeof(T)));
        await provider.RedisCollection<T>().InsertAsync(
        [
            Create<T>("Ana", 31, "north", "She likes green tea and dancing", Chisinau),
            Create<T>("Ion", 45, "north", "He dances, and drinks black tea", new(28.82, 47.38)),
            Create<T>("Mary-Jane", 19, "south east", "Only coffee", new(-0.18, 51.53)),
            Create<T>("Radu", 60, "south east", "Green apples and tea", new(12.5, 41.9)),
            Create<T>("Vera", 27, "west", "Wine from Cricova", new(28.86, 47.14)),
        ]);
        await VerifyAsync();

        return async () =>
        {
            using (redis)
            {
                Assert.False(
                    await target.WriteAfterFailoverAsync(() => provider.Connection.CreateIndexAsync(typeof(T))));
                await VerifyAsync();
                await VerifyUpdatesAsync<T>(provider);

                Assert.True(provider.Connection.DropIndexAndAssociatedRecords(typeof(T)));
                Assert.False(await provider.Connection.DropIndexAsync(typeof(T)));
                Assert.Null(await provider.RedisCollection<T>().FindByIdAsync("Radu"));
            }
        };

        async Task VerifyAsync()
        {
            Assert.Equal("5", (await provider.Connection.GetIndexInfoAsync(typeof(T)))!.NumDocs);
            await VerifySearchesAsync(provider.RedisCollection<T>(ChunkSize));
            await VerifyAggregationsAsync(new RedisAggregationSet<T>(provider.Connection, useCursor: true, ChunkSize));
            if (provider.RedisCollection<T>() is IRedisCollection<JsonCustomer> documents)
            {
                await AssertFindsAsync(documents.Where(customer => customer.Words.Contains("tea")), "Ana Ion Radu");
                await AssertFindsAsync(documents.Where(customer => customer.Address.Region == "west"), "Vera");
            }
        }
    }

    private static T Create<T>(string name, int age, string region, string notes, GeoLoc home)
        where T : Customer, new()
    {
        var customer = new T { Id = name, Name = name, Age = age, Region = region, Notes = notes, Home = home };
        if (customer is JsonCustomer document)
        {
            document.Words = [.. notes.Split(' ')];
            document.Address.Region = region;
        }

        return customer;
    }

    private static async Task VerifySearchesAsync<T>(IRedisCollection<T> customers)
        where T : Customer
    {
        await AssertFindsAsync(customers, "Mary-Jane Vera Ana Ion Radu");
        await AssertFindsAsync(customers.Where(customer => customer.Name == "Mary-Jane"), "Mary-Jane");
        await AssertFindsAsync(customers.Where(customer => customer.Region == "south east"), "Mary-Jane Radu");
        await AssertFindsAsync(customers.Where(customer => customer.Age > 27 && customer.Age <= 45), "Ana Ion");
        await AssertFindsAsync(customers.Where(customer => customer.Age < 20 || customer.Age == 60), "Mary-Jane Radu");
        await AssertFindsAsync(
            customers.Where(customer => customer.Region != "north" && customer.Age < 60), "Mary-Jane Vera");
        await AssertFindsAsync(customers.Where(customer => customer.Notes == "green tea"), "Ana");
        await AssertFindsAsync(customers.Where(customer => customer.Notes.Contains("dance")), "Ana Ion");
        await AssertFindsAsync(customers.Where(customer => customer.Notes.Contains("cri*")), "Vera");
        await AssertFindsAsync(Near(kilometers: 20), "Vera Ana");
        await AssertFindsAsync(Near(kilometers: 50), "Vera Ana Ion");

        Assert.Equal(3, await customers.CountAsync(customer => customer.Age > 30));
        var page = await customers.OrderByDescending(customer => customer.Age).Skip(1).Take(2).ToListAsync();
        Assert.Equal(["Ion", "Ana"], page.Select(customer => customer.Name));
        var names = customers.Where(customer => customer.Age == 27).Select(customer => customer.Name);
        Assert.Equal(["Vera"], await names.ToListAsync());

        IRedisCollection<T> Near(double kilometers) => customers.GeoFilter(
            each => each.Home, Chisinau.Longitude, Chisinau.Latitude, kilometers, GeoLocDistanceUnit.Kilometers);
    }

    private static async Task VerifyAggregationsAsync<T>(RedisAggregationSet<T> customers)
        where T : Customer
    {
        var sums = await customers
            .GroupBy(row => row.RecordShell!.Region)
            .Sum(row => row.RecordShell!.Age)
            .OrderByDescending(row => row["Age_SUM"])
            .ToListAsync();
        Assert.Equal(["south east 79", "north 76", "west 27"], sums.Select(row => $"{row["Region"]} {row["Age_SUM"]}"));

        // These four rows fill their last page.
        var months = await customers
            .Apply(row => row.RecordShell!.Age * 12, "Months")
            .Filter(row => row["Months"] > 300)
            .OrderBy(row => row["Months"])
            .ToListAsync();
        Assert.Equal([324, 372, 540, 720], months.Select(row => (int)row["Months"]));

        var northerners = customers.Where(row => row.RecordShell!.Region == "north");
        Assert.Equal(38, await northerners.AverageAsync(row => row.RecordShell!.Age));
        Assert.Equal(3, await customers.CountDistinctAsync(row => row.RecordShell!.Region));
        Assert.Equal(31, await customers.QuantileAsync(row => row.RecordShell!.Age, 0.5));
    }

    private static async Task VerifyUpdatesAsync<T>(RedisConnectionProvider provider)
        where T : Customer
    {
        var customers = provider.RedisCollection<T>();
        var ana = await customers.SingleAsync(customer => customer.Name == "Ana");
        ana.Age = 70;
        ana.Notes = "Coffee, at last";
        await customers.UpdateAsync(ana);
        await customers.DeleteAsync(await customers.SingleAsync(customer => customer.Name == "Ion"));

        await AssertFindsAsync(customers, "Mary-Jane Vera Radu Ana");
        await AssertFindsAsync(customers.Where(customer => customer.Notes.Contains("coffee")), "Mary-Jane Ana");
        await AssertFindsAsync(customers.Where(customer => customer.Notes.Contains("tea")), "Radu");
    }

    private static async Task AssertFindsAsync<T>(IRedisCollection<T> query, string namesByAge)
        where T : Customer
    {
        var found = await query.OrderBy(customer => customer.Age).ToListAsync();
        Assert.Equal(namesByAge, string.Join(' ', found.Select(customer => customer.Name)));
    }

    private abstract class Customer
    {
        [RedisIdField]
        public string Id { get; set; } = "";

        [Indexed]
        public string Name { get; set; } = "";

        [Indexed(Sortable = true)]
        public int Age { get; set; }

        [Indexed(Aggregatable = true)]
        public string Region { get; set; } = "";

        [Searchable]
        public string Notes { get; set; } = "";

        [Indexed]
        public GeoLoc? Home { get; set; }
    }

    [Document(StorageType = StorageType.Hash, Prefixes = ["hash-customer"])]
    private sealed class HashCustomer : Customer;

    [Document(StorageType = StorageType.Json, Prefixes = ["json-customer"])]
    private sealed class JsonCustomer : Customer
    {
        [Indexed]
        public List<string> Words { get; set; } = [];

        [Indexed(CascadeDepth = 1)]
        public Address Address { get; set; } = new();
    }

    private sealed class Address
    {
        [Indexed]
        public string Region { get; set; } = "";
    }
}
