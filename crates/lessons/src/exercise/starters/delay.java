/** Schedules a reminder for an unpaid order. */
class Exercise {
    static void run(Clients clients) throws Exception {
        var message = Clients.message("reminders", "order-1", "cancel unless paid");
        message.setDelayTimeLevel(30);
        System.out.println(clients.producer.send(message));
    }
}
